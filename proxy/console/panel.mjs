// Parts of a page that load their own data on demand. Polling leaves them alone, and leaving the page discards them.

import { explain } from './api.mjs';
import { h } from './dom.mjs';
import { whole } from './format.mjs';
import { asText } from './text.mjs';

/** The characters shown of a key or an element. */
const SHOWN = 2000;
/** Text up to this length, such as a score or a stream id, is not wrapped. */
const UNBROKEN = 20;

class Panel extends HTMLElement {
  /** @type {(() => Node[]) | null} */
  build = null;

  connectedCallback() {
    this.append(...this.build?.() ?? []);
    this.build = null;
  }
}

customElements.define('data-panel', Panel);

/** @param {() => Node[]} build Runs once, when the panel is shown. */
export const panel = (build) => Object.assign(new Panel(), { build });

/** @type {WeakMap<Element, Promise<Child>>} */
const latest = new WeakMap();

/**
 * Shows what a request yields, or why it failed, unless a later request has superseded it.
 * @param {Element} place
 * @param {Promise<Child>} pending
 */
export async function fill(place, pending) {
  latest.set(place, pending);
  place.ariaBusy = 'true';
  const content = await pending.catch((error) => h('p.notice.bad', { role: 'alert' }, explain(error)));
  if (latest.get(place) !== pending) return;
  place.ariaBusy = null;
  place.replaceChildren(h('div.stack', {}, content));
}

/**
 * @param {Child} label
 * @param {() => unknown} onclick
 * @param {string} selector
 */
export const button = (label, onclick, selector = 'button') => Object.assign(h(selector, { type: 'button' }, label), { onclick });

/** @param {Record<string, string | number | boolean>} attributes */
export const input = (attributes) =>
  /** @type {HTMLInputElement} */ (h('input', { spellcheck: 'false', autocomplete: 'off', autocapitalize: 'off', ...attributes }));

export const databaseInput = () => input({ type: 'number', min: 0, max: 255, value: 0, required: true });

/**
 * A row of labelled inputs and a button.
 * @param {Record<string, HTMLElement>} inputs
 * @param {string} verb
 * @param {() => unknown} submit
 */
export function toolbar(inputs, verb, submit) {
  const form = h('form.toolbar', {}, Object.entries(inputs).map(([label, field]) => h('label', {}, label, field)), h('button.primary', {}, verb));
  form.onsubmit = (event) => {
    event.preventDefault();
    submit();
  };
  return form;
}

/**
 * The beginning of a text, without half a surrogate pair.
 * @param {string} text
 * @param {number} limit
 */
export const beginning = (text, limit) => text.slice(0, limit).replace(/\p{Surrogate}$/u, '');

/**
 * A key, a name or any other text. A button shows the rest of a long one.
 * @param {string} text
 * @param {number} limit
 * @returns {Child}
 */
export function code(text, limit = SHOWN) {
  if (!text) return h('span.muted', {}, 'empty');
  const element = h(text.length <= UNBROKEN ? 'code.unbroken' : 'code', { dir: 'ltr' }, beginning(text, limit));
  if (text.length <= limit) return element;
  const more = h('small', {}, button(`Show ${whole(text.length - limit)} more characters`, () => {
    element.textContent = text;
    more.remove();
  }, 'button.link'));
  return [element, more];
}

/**
 * A stored value: text as it is, and anything else with escapes.
 * @param {string} reply
 * @param {number} [limit]
 * @returns {Child}
 */
export function value(reply, limit) {
  const text = asText(reply);
  return [code(text ?? reply, limit), text === null && h('small', {}, 'Binary, shown with escapes')];
}

/**
 * Shows one page at a time, with buttons for its neighbours.
 * @param {Element} place
 * @param {(cursor: string, reload: () => Promise<void>) => Promise<{content: Child, next: string | null}>} load The first cursor is empty.
 * @param {string[]} cursors Those of this page and all before it.
 * @returns {Promise<void>}
 */
export function paginate(place, load, cursors = ['']) {
  return fill(place, load(cursors[cursors.length - 1], () => paginate(place, load, cursors)).then(({ content, next }) => [
    h('div.listing', { tabindex: 0 }, content),
    h('div.buttons', {},
      cursors.length > 1 && button('Previous', () => paginate(place, load, cursors.slice(0, -1))),
      next !== null && button('Next', () => paginate(place, load, [...cursors, next]))),
  ]));
}
