// The slow logs of all nodes.

import { explain } from './api.mjs';
import { h } from './dom.mjs';
import { latency, moment, nodes, whole } from './format.mjs';
import { card, empty, table } from './widgets.mjs';

const COLUMNS = [{ label: 'Command', style: 'wide' }, { label: 'Duration', style: 'number' }, { label: 'Node' }, { label: 'Client' }, { label: 'Time' }];

/** @param {Model} model */
export function slowLogCard({ view }) {
  const [log, title] = [view.slow_log, 'Slow commands'];
  if ('SLOWLOG GET' in view.denied) return card(title, {}, empty('Not permitted', explain(view.denied['SLOWLOG GET'])));
  if (!log) return card(title, {}, empty('Loading', 'Waiting for the node.'));
  const threshold = latency(log.threshold_us / 1e6);
  const rule = log.threshold_us < 0 ? 'The slow log is off, because log.slow_command_us is negative.' :
    `The nodes log all commands of their clients${log.threshold_us > 0 ? ` that take at least ${threshold}` : ''}.`;
  const silent = log.silent.length > 0 ? ` Those of ${nodes(log.silent)} are missing.` : '';
  if (log.entries.length === 0) return card(title, {}, empty('No slow commands', rule + silent));
  const rows = log.entries.map((entry) => ({
    key: `${entry.node}:${entry.id}`,
    cells: [
      entry.arguments.map((argument) => [h('code', { dir: 'ltr' }, argument || '""'), ' ']),
      latency(entry.duration_us / 1e6),
      `${entry.node}`,
      entry.client ? [entry.client, h('small', {}, entry.address)] : entry.address,
      h('time', {}, moment(entry.time_ms)),
    ],
  }));
  const shown = log.total > rows.length ? ` These are the newest ${rows.length} of ${whole(log.total)}.` : '';
  return card(title, { note: rule + shown + silent }, table(COLUMNS, rows));
}
