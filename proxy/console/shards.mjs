// The shards of the cluster, with their slots and moves.

import { h } from './dom.mjs';
import { bytes, whole } from './format.mjs';
import { card, status, table } from './widgets.mjs';

const COLUMNS = ['Shard', 'State', 'Slots', 'Keys', 'Size', 'Leader'].map((label) => ({ label }));

/** @param {Shard} shard */
function stateOf({ id, answers, differences }) {
  const [report, move] = [answers?.leader, answers?.leader?.current_move];
  if (!answers || !report) return status('bad', 'No leader');
  if (!report.is_claimed) return status('bad', 'Unclaimed');
  if (differences.length > 0) return status('warn', `Other ${differences.join(' and ')}`);
  if (answers.silent.length > 0) return status('warn', 'Degraded');
  return move ? status('neutral', `${move.source === id ? 'Sending' : 'Receiving'}: ${move.stage}`) : status('good', 'Up');
}

/** @param {Cluster} cluster */
export function shardsCard({ shards, node }) {
  const rows = shards.map((shard, key) => {
    const report = shard.answers?.leader;
    const name = [h('code', {}, shard.id), shard.cluster_id === node.cluster_id && h('small', {}, ' this shard')];
    const slots = h('span', { title: shard.slots }, whole(shard.slot_count));
    return { key, cells: [name, stateOf(shard), slots, report && whole(report.keys), report && bytes(report.bytes), shard.nodes[0]] };
  });
  return card('Shards', { note: 'The other pages show only this shard' }, table(COLUMNS, rows));
}
