// Elements that several pages use.

import { h } from './dom.mjs';

/**
 * @param {string} title
 * @param {{note?: string, tools?: Child}} options
 * @param {...Child} content
 */
export function card(title, { note, tools }, ...content) {
  const heading = h('div', {}, h('h2', {}, title), note && h('p.muted', {}, note));
  return h('section.card', { 'data-key': title, 'aria-label': title }, h('header', {}, heading, tools), content);
}

/**
 * A state, told by its words and also by a colour.
 * @param {Tone} tone
 * @param {string} text
 */
export const status = (tone, text) => h(`span.status.${tone}`, {}, text);

/**
 * @param {string} title
 * @param {string} detail
 */
export const empty = (title, detail) => h('div.empty', {}, h('strong', {}, title), h('p', {}, detail));

/**
 * A list of labelled values. Those that are false are left out.
 * @param {string} style
 * @param {([string, Child, string?] | false)[]} rows The label, the value and a note.
 */
export function facts(style, rows) {
  const items = rows.map(
    (row) => row && h('div', {}, h('dt', {}, row[0]), h('dd', {}, row[1], row[2] && h('small', {}, row[2]))),
  );
  return h(`dl.${style}`, {}, items);
}

/**
 * A table that becomes a list of labelled cells in a narrow window. Each row's first cell is its header.
 * @param {{label: string, style?: string}[]} columns
 * @param {{key: number | string, cells: Child[]}[]} rows
 */
export function table(columns, rows) {
  const head = columns.map(({ label, style }) => h('th', { scope: 'col', class: style }, label));
  /** @type {(content: Child, index: number) => HTMLElement} */
  const cell = (content, index) => {
    const { label, style } = columns[index];
    if (index === 0) return h('th', { scope: 'row', class: style }, content);
    return h('td', { 'data-label': label, class: style }, content);
  };
  const body = rows.map(({ key, cells }) => h('tr', { 'data-key': key }, cells.map(cell)));
  return h('table.rows', {}, h('thead', {}, h('tr', {}, head)), h('tbody', {}, body));
}

/**
 * Buttons of which one is pressed.
 * @param {string} label
 * @param {string} action
 * @param {[string | number, string][]} options The value and the text of each.
 * @param {string | number} chosen
 */
export function choice(label, action, options, chosen) {
  const buttons = options.map(([value, text]) =>
    h('button', { 'data-action': action, value, 'aria-pressed': String(value === chosen) }, text),
  );
  return h('div.choice', { role: 'group', 'aria-label': label }, buttons);
}
