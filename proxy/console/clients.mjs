// The node's client connections.

import { openDialog } from './actions.mjs';
import { change, read, withLineBreaks } from './commands.mjs';
import { h } from './dom.mjs';
import { bytes, duration, plural } from './format.mjs';
import { button, code, input, paginate, toolbar } from './panel.mjs';
import { card, table } from './widgets.mjs';

const PAGE_CLIENTS = 100;
const COLUMNS = [
  { label: 'Client' }, { label: 'User' }, { label: 'Last command' }, { label: 'Idle', style: 'number' }, { label: 'Age', style: 'number' },
  { label: 'Memory', style: 'number' }, { label: 'Actions', style: 'actions' },
];

/**
 * The fields of each line of CLIENT LIST, without the console's own connections.
 * @param {string} list
 * @returns {Record<string, string>[]}
 */
function parse(list) {
  const lines = withLineBreaks(list).split('\n').filter(Boolean);
  return lines.map((line) => Object.fromEntries(line.split(' ').map((field) => field.split(/=(.*)/)))).filter(({ fd }) => fd !== '-1');
}

export function clientList() {
  const [filter, list] = [input({ placeholder: 'Address, name, user or command' }), h('div')];

  /** @param {Record<string, string>} client */
  const disconnect = ({ id, addr }) => openDialog({
    title: `Disconnect ${addr}?`,
    content: h('p', {}, 'It loses pending replies, its subscriptions and any open transaction.'),
    verb: 'Disconnect',
    isDangerous: true,
    run: () => change(0, 'CLIENT', 'KILL', 'ID', id).then(refresh).then(() => 'The client was disconnected.'),
  });

  /** @type {() => Promise<void>} */
  const refresh = () => paginate(list, async (cursor) => {
    const all = parse(await read(0, 'CLIENT', 'LIST'));
    const clients = all.filter(({ addr, name, user, cmd }) => [addr, name, user, cmd].some((text) => text.includes(filter.value.trim())));
    const end = Number(cursor) + PAGE_CLIENTS;
    const rows = clients.slice(Number(cursor), end).map((client) => ({
      key: Number(client.id),
      cells: [
        [client.addr, h('small', {}, client.name)], code(client.user), client.cmd, duration(Number(client.idle)), duration(Number(client.age)),
        bytes(Number(client['tot-mem'])), button('Disconnect', () => disconnect(client), 'button.quiet'),
      ],
    }));
    return { content: [h('p.muted', {}, plural(clients.length, 'client')), table(COLUMNS, rows)], next: end < clients.length ? String(end) : null };
  });

  refresh();
  return [card('Connections', { note: 'The clients of this node.' }, toolbar({ Filter: filter }, 'Refresh', refresh), list)];
}
