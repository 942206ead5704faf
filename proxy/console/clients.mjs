// The node's client connections.

import { RequestError } from './api.mjs';
import { checked, integerOf, permits, post } from './commands.mjs';
import { openDialog } from './dialog.mjs';
import { h } from './dom.mjs';
import { bytes, duration, plural } from './format.mjs';
import { button, code, input, paginate, toolbar } from './panel.mjs';
import { withLineBreaks } from './text.mjs';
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

/**
 * @param {string} id
 * @param {string} run_id The process that has listed the client. After a restart, its id belongs to another.
 * @returns {Promise<boolean>} Whether it was still connected.
 */
async function kill(id, run_id) {
  try {
    return integerOf(checked((await post({ commands: [`CLIENT KILL ID ${id}`], confirmed: true, run_id })).replies)) === 1;
  } catch (error) {
    if (error instanceof RequestError && error.status === 410) return false;
    throw error;
  }
}

export function clientList() {
  const [filter, list] = [input({ placeholder: 'Address, name, user or command' }), h('div')];

  /** @type {(client: Record<string, string>, runId: string) => void} */
  const disconnect = ({ id, addr }, runId) => openDialog({
    title: `Disconnect ${addr}?`,
    content: h('p', {}, 'It loses pending replies, its subscriptions and any open transaction.'),
    verb: 'Disconnect',
    isDangerous: true,
    isLocal: true,
    run: async () => (await kill(id, runId).finally(refresh) ? 'The client was disconnected.' : 'The client was already gone.'),
  });

  /** @type {() => Promise<void>} */
  const refresh = () => paginate(list, async (cursor) => {
    const { replies, run_id: runId } = await post({ commands: ['CLIENT LIST'] });
    const [all, wanted, mayKill] = [parse(checked(replies)), filter.value.trim().toLowerCase(), await permits(0, [['CLIENT', 'KILL', 'ID', 1]])];
    const clients = all.filter(({ addr, name, user, cmd }) => [addr, name, user, cmd].some((text) => text.toLowerCase().includes(wanted)));
    const end = Number(cursor) + PAGE_CLIENTS;
    const rows = clients.slice(Number(cursor), end).map((client) => ({
      key: Number(client.id),
      cells: [
        [client.addr, h('small', {}, client.name)], code(client.user), client.cmd, duration(Number(client.idle)), duration(Number(client.age)),
        bytes(Number(client['tot-mem'])), mayKill && button('Disconnect', () => disconnect(client, runId), 'button.quiet'),
      ],
    }));
    return { content: [h('p.muted', {}, plural(clients.length, 'client')), table(COLUMNS, rows)], next: end < clients.length ? String(end) : null };
  });

  refresh();
  return [card('Connections', { note: 'The clients of this node.' }, toolbar({ Filter: filter }, 'Refresh', refresh), list)];
}
