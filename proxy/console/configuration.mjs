// The node's effective configuration.

import { chunks, read } from './commands.mjs';
import { h } from './dom.mjs';
import { code, fill, input, toolbar } from './panel.mjs';
import { card, empty, table } from './widgets.mjs';

/** @param {string} wanted */
async function load(wanted) {
  // Only this server's own option names have a dot.
  /** @type {string[][]} */
  const options = chunks(await read(0, 'CONFIG', 'GET', '*.*'), 2);
  const rows = options.filter(([name]) => name.includes(wanted)).map(([name, value], key) => ({ key, cells: [code(name), code(value)] }));
  return rows.length > 0 ? table([{ label: 'Option' }, { label: 'Value' }], rows) : empty('No options', 'No name contains this text.');
}

export function configuration() {
  const [filter, list] = [input({ placeholder: 'Part of a name' }), h('div')];
  const refresh = () => fill(list, load(filter.value.trim().toLowerCase()));
  refresh();
  return [card('Options', { note: 'The values in effect on this node. Secrets are hidden.' }, toolbar({ Filter: filter }, 'Refresh', refresh), list)];
}
