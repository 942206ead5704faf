// Parts of a page that load their own data on demand. Polling leaves them alone, and leaving the page discards them.

import { explain } from './api.mjs';
import { h } from './dom.mjs';
import { whole } from './format.mjs';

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
 * A key, a value or a name.
 * @param {string} text
 * @param {number} limit
 */
export const code = (text, limit = SHOWN) => [
  text ? h(text.length <= UNBROKEN ? 'code.unbroken' : 'code', { dir: 'ltr' }, text.slice(0, limit)) : h('span.muted', {}, 'empty'),
  text.length > limit && h('small', {}, `and ${whole(text.length - limit)} more characters`),
];

/**
 * Shows one page at a time, with buttons for its neighbours.
 * @param {Element} place
 * @param {(cursor: string) => Promise<{content: Child, next: string | null}>} load The first cursor is empty.
 * @param {string[]} cursors Those of this page and all before it.
 * @returns {Promise<void>}
 */
export function paginate(place, load, cursors = ['']) {
  return fill(place, load(cursors[cursors.length - 1]).then(({ content, next }) => [
    h('div.listing', { tabindex: 0 }, content),
    h('div.buttons', {},
      cursors.length > 1 && button('Previous', () => paginate(place, load, cursors.slice(0, -1))),
      next !== null && button('Next', () => paginate(place, load, [...cursors, next]))),
  ]));
}
