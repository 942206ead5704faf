// The node's effective configuration.

import { request } from './api.mjs';
import { chunks, read } from './commands.mjs';
import { h } from './dom.mjs';
import { code, fill, input, toolbar } from './panel.mjs';
import { card, empty, table } from './widgets.mjs';

/** @param {string} wanted */
async function load(wanted) {
  // This server's own option names have a dot.
  /** @type {string[][]} */
  const options = chunks(await read(0, 'CONFIG', 'GET', '*.*'), 2);
  /** @type {{aliases: [string, string][]}} Each name that Redis has for an option, and that option. */
  const { aliases } = await request('GET', '/ui/state?aliases');
  const rows = options.filter(([name]) => !aliases.some(([alias]) => alias === name)).flatMap(([name, value], key) => {
    const others = aliases.filter(([, option]) => option === name).map(([alias]) => alias);
    return [name, ...others].some((one) => one.includes(wanted)) ? [{ key, cells: [[code(name), h('small', {}, others.join(', '))], code(value)] }] : [];
  });
  return rows.length > 0 ? table([{ label: 'Option' }, { label: 'Value' }], rows) : empty('No options', 'No name contains this text.');
}

export function configuration() {
  const [filter, list] = [input({ placeholder: 'Part of a name, or of its name in Redis' }), h('div')];
  const refresh = () => fill(list, load(filter.value.trim().toLowerCase()));
  refresh();
  return [card('Options', { note: 'The values in effect on this node. Secrets are hidden.' }, toolbar({ Filter: filter }, 'Refresh', refresh), list)];
}
