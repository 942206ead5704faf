// Polls the node, renders the page, and handles signing in.

import { confirmAction } from './actions.mjs';
import { authorize, basic, explain, request } from './api.mjs';
import { redrawCharts, refreshCharts } from './charts.mjs';
import { blockChanges, clearDialog } from './dialog.mjs';
import { byId, patch } from './dom.mjs';
import { verdict } from './health.mjs';
import { PAGES, RANGES, frame, unavailable } from './pages.mjs';

const POLL_MS = 1000;
const THEMES = ['auto', 'light', 'dark'];
/** @type {Record<string, string>} The parts of the state that only one page needs. */
const QUERIES = { 'slow-log': '?slow_log', storage: '?disk' };

const form = byId('sign-in-form', HTMLFormElement);
const formError = byId('sign-in-error', HTMLElement);

/** What the current user has received. It is replaced when the user changes, so that late answers are dropped. */
let session = newSession();
let [range, filter, theme] = [RANGES[0][0], 'all', THEMES[0]];
let isSigningIn = false;

function newSession() {
  return {
    /** @type {View | null} */
    view: null,
    /** @type {ClusterEvent[]} */
    events: [],
    revision: '',
    receivedAt: 0,
    failure: '',
    isPolling: false,
  };
}

const page = () => (Object.hasOwn(PAGES, location.hash.slice(1)) ? location.hash.slice(1) : 'overview');

function render() {
  const { view, events, failure, receivedAt } = session;
  const [app, signIn] = [byId('app', HTMLElement), byId('sign-in', HTMLElement)];
  const wasHidden = signIn.hidden;
  signIn.hidden = !isSigningIn;
  byId('sign-in-cancel', HTMLElement).hidden = !view;
  if (isSigningIn) {
    document.title = 'Sign in · kiwi-raft';
    patch(app, null);
    if (wasHidden) form.querySelector('input')?.focus();
  } else if (view) {
    const model = { view, events, range, filter, stale: failure ? { reason: failure, since: receivedAt } : null };
    document.title = `${PAGES[page()].title} · kiwi-raft`;
    patch(app, frame(model, page(), theme));
    refreshCharts(model);
    const state = view.cluster && verdict(view.cluster);
    const obstacle = failure || (state?.isAvailable === false && `${state.title}.`);
    blockChanges(obstacle ? `${obstacle} Nothing can be changed meanwhile.` : '');
  } else {
    patch(app, failure && unavailable(failure));
  }
}

async function poll() {
  const current = session;
  if (current.isPolling || isSigningIn) return;
  current.isPolling = true;
  try {
    /** @type {View | {user: null}} */
    const view = await request('GET', `/ui/state${QUERIES[page()] ?? ''}`);
    if (view.user === null) {
      if (current === session) askForPassword(current.view ? 'Your access has changed. Sign in again.' : '');
      return;
    }
    if (view.cluster && view.cluster.events_revision !== current.revision) {
      current.events = (await request('GET', '/cluster/events')).events;
      current.revision = view.cluster.events_revision;
    }
    Object.assign(current, { view, receivedAt: Date.now(), failure: '' });
  } catch (error) {
    current.failure = explain(error);
  } finally {
    current.isPolling = false;
  }
  render();
}

/** @param {string | null} login An `Authorization` header. */
function switchUser(login) {
  authorize(login);
  session = newSession();
  clearDialog();
}

/** @param {string} reason */
function askForPassword(reason) {
  switchUser(null);
  isSigningIn = true;
  formError.textContent = reason;
  render();
}

function leaveForm() {
  form.reset();
  isSigningIn = false;
  render();
  poll();
}

/** @param {SubmitEvent} event */
async function signIn(event) {
  event.preventDefault();
  const fields = new FormData(form);
  const user = String(fields.get('user')).trim();
  formError.textContent = '';
  try {
    if (user.includes(':')) throw new Error('HTTP authentication cannot carry a user name that contains a colon');
    const login = basic(user, String(fields.get('password')));
    if ((await request('GET', '/ui/state', { login })).user === null) throw new Error('wrong user name or password');
    switchUser(login);
    leaveForm();
  } catch (error) {
    formError.textContent = explain(error);
  }
}

/** @param {string | null} wanted */
function setTheme(wanted) {
  theme = THEMES.find((known) => known === wanted) ?? THEMES[0];
  const isDark = theme === 'dark' || (theme === 'auto' && matchMedia('(prefers-color-scheme: dark)').matches);
  document.documentElement.dataset.theme = isDark ? 'dark' : 'light';
  redrawCharts();
}

/** The browser's storage, or null if its settings forbid it. */
function preferences() {
  try {
    return localStorage;
  } catch {
    return null;
  }
}

/** @param {MouseEvent} event */
function click({ target }) {
  const button = target instanceof Element && target.closest('button[data-action]');
  if (!(button instanceof HTMLButtonElement)) return;
  const [action = '', value] = [button.dataset.action, button.value];
  switch (action) {
    case 'range':
      range = Number(value);
      break;
    case 'filter':
      filter = value;
      break;
    case 'theme':
      setTheme(THEMES[(THEMES.indexOf(theme) + 1) % THEMES.length]);
      preferences()?.setItem('theme', theme);
      break;
    case 'sign-in':
      isSigningIn = true;
      formError.textContent = '';
      break;
    case 'cancel-sign-in':
      leaveForm();
      break;
    case 'sign-out':
      switchUser(null);
      poll();
      break;
    default:
      if (session.view) confirmAction(action, session.view, Number(value));
  }
  render();
}

const pollIfVisible = () => document.hidden || poll();

setTheme(preferences()?.getItem('theme') ?? null);
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => setTheme(theme));
byId('sign-in-plain', HTMLElement).hidden = isSecureContext;
form.addEventListener('submit', signIn);
document.addEventListener('click', click);
document.addEventListener('visibilitychange', pollIfVisible);
addEventListener('hashchange', () => {
  render();
  poll();
});
setInterval(pollIfVisible, POLL_MS);
poll();
