// The node's storage, Kiwi's backlog, and backups.

import { h } from './dom.mjs';
import { bytes, capital, duration, moment, whole } from './format.mjs';
import { card, empty, facts, status } from './widgets.mjs';

/** @param {Cluster} cluster */
export const hasKiwi = (cluster) => 'storage_pending_changes' in cluster.storage;

/**
 * @param {Cluster} cluster
 * @param {View['disk']} disk
 */
export function storageCard(cluster, disk) {
  const [{ node }, { ok, detail }] = [cluster, cluster.node.storage];
  /** @type {[string, number, string?][]} */
  const sizes = disk === null ? [] : [
    ['Size on disk', disk.data + disk.log + disk.snapshots + disk.other, hasKiwi(cluster) ? "Without Kiwi's own files" : undefined],
    [hasKiwi(cluster) ? 'Index' : 'Data', disk.data], ['Log', disk.log], ['Snapshots', disk.snapshots], ['Other files', disk.other],
  ];
  return card('Storage', { note: `On node ${node.id}` }, facts('list', [
    ['State', status(ok ? 'good' : 'bad', ok ? 'Up' : 'Failed'), ok ? undefined : detail],
    ['Engine', capital(node.storage_kind)],
    ...sizes.map(([label, size, note]) => /** @type {[string, string, string?]} */ ([label, bytes(size), note])),
    node.role !== 'standalone' && ['Last snapshot', node.snapshot > 0 ? `At index ${whole(node.snapshot)}` : 'None'],
  ]));
}

/** @param {Cluster} cluster */
export function kiwiCard({ storage, node }) {
  /** @param {string} name */
  const number = (name) => Number(storage[`storage_${name}`]);
  const [pending, limit, state] = [number('pending_changes'), number('pending_changes_limit'), storage.storage_state];
  const reads = number('cache_hits') + number('cache_misses');
  const work = number('rebuilding') ? 'The index is being rebuilt' : number('refilling') ? 'Kiwi is being refilled' : undefined;
  // The node does not write to a Kiwi that has data of its own. That is no fault while it waits for an adoption.
  const connection = state === 'refused' && node.storage.ok ? status('warn', 'Not adopted yet') :
    status(state === 'up' ? 'good' : state === 'settling' ? 'warn' : 'bad', capital(state));
  const meter = h('meter', { value: pending, max: limit, low: limit / 2, high: limit * 0.8, optimum: 0, 'aria-label': 'Backlog' });
  return card('Kiwi', { note: storage.storage_address }, facts('list', [
    ['Connection', connection, work],
    ['Backlog', [`${whole(pending)} of ${whole(limit)} changes`, meter], 'Writes wait while the backlog is full'],
    ['Batches flushed', whole(number('flushes'))],
    [
      'Value cache',
      `${bytes(number('cache_bytes'))} of ${bytes(number('cache_bytes_limit'))}`,
      reads > 0 ? `${Math.round((100 * number('cache_hits')) / reads)}% hits` : undefined,
    ],
  ]));
}

/** @param {Cluster} cluster */
export function backupCard({ backup, time_ms: now }) {
  if (backup.backup_enabled !== '1') {
    return card('Backups', {}, empty('No scheduled backups', 'Set backup.destination in the configuration to schedule them.'));
  }
  /** @param {string} name */
  const number = (name) => Number(backup[`backup_${name}`]);
  const [last, error] = [number('last_success_time') * 1000, backup.backup_last_error];
  const [archived, overdue, gaps] = ['archived_index', 'log_lag_seconds', 'log_gaps'].map(number);
  const state = error ? status('bad', 'Failing') : last > 0 ? status('good', 'Working') : status('neutral', 'No backup yet');
  return card('Backups', { note: 'As the leader last reported them' }, facts('list', [
    ['State', state, error],
    ['Destination', h('code', {}, backup.backup_destination)],
    last > 0 && ['Last backup', `${duration((now - last) / 1000)} ago`, `${moment(last)}, at index ${whole(number('last_index'))}, ${bytes(number('last_bytes'))}`],
    archived > 0 && ['Log archive', `Up to index ${whole(archived)}`, overdue > 0 ? `Overdue by ${duration(overdue)}` : undefined],
    gaps > 0 && ['Gaps in the log', status('warn', whole(gaps)), 'A restore cannot stop at a time within a gap'],
  ]));
}
