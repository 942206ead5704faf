// The members, and the links between them.

import { h } from './dom.mjs';
import { bytes, capital, duration, latency, plural, whole } from './format.mjs';
import { alarmsOf, lagOf, stateOf, verdict } from './health.mjs';
import { card, empty, status, table } from './widgets.mjs';

/**
 * @param {Model} model
 * @param {Cluster} cluster
 */
export function membersCard({ view, stale }, cluster) {
  const isMember = cluster.node.cluster_id !== '' && cluster.node.role !== 'standalone';
  const isBlocked = stale !== null || !verdict(cluster).isAvailable;
  /** @param {string} command */
  const may = (command) => isMember && !(command in view.denied);
  /** @type {(action: string, text: string, member: Member, isPossible?: boolean) => HTMLElement} */
  const button = (action, text, { id }, isPossible = true) =>
    h('button.quiet', {
      'data-key': action, 'data-action': action, value: id, 'aria-label': `${text}: node ${id}`, disabled: isBlocked || !isPossible,
    }, text);
  const voters = cluster.members.filter((member) => member.voter).length;
  /** @param {Member} member */
  const buttons = (member) => {
    const [isLast, answers] = [member.voter && voters === 1, member.node !== null];
    return [
      may('RAFT.TRANSFER_LEADER') && member.voter && member.id !== cluster.node.leader && button('transfer', 'Make leader', member, member.node?.storage.ok === true),
      may('RAFT.NODE PROMOTE') && !member.voter && button('promote', 'Promote', member, answers),
      may('RAFT.NODE DEMOTE') && member.voter && button('demote', 'Demote', member, !isLast),
      may('RAFT.NODE REMOVE') && button('remove', 'Remove', member, !isLast),
    ];
  };
  const hasActions = cluster.members.some((member) => buttons(member).some(Boolean));
  const columns = [
    { label: 'Node' }, { label: 'Role' }, { label: 'State' },
    ...['Applied', 'Lag', 'Data', 'Uptime'].map((label) => ({ label, style: 'number' })),
    ...(hasActions ? [{ label: 'Actions', style: 'actions' }] : []),
  ];
  const rows = cluster.members.map((member) => ({
    key: member.id,
    cells: [...cells(cluster, member), ...(hasActions ? [buttons(member)] : [])],
  }));
  const mayAdd = may('RAFT.NODE ADD') || may('RAFT.NODE REPLACE');
  const tools = mayAdd && h('button', { 'data-action': 'add', disabled: isBlocked }, 'Add node');
  const note = isMember && !hasActions && !mayAdd ? `Read-only. ${readOnlyReason(view)}` : undefined;
  return card('Members', { tools, note }, table(columns, rows));
}

/** @param {View} view */
function readOnlyReason(view) {
  const reason = view.denied['RAFT.TRANSFER_LEADER'];
  return !reason || reason.startsWith('NOPERM') ? 'This user may not change the cluster.' : `${capital(reason)}.`;
}

/**
 * @param {Cluster} cluster
 * @param {Member} member
 * @returns {Child[]}
 */
function cells(cluster, member) {
  const [{ node, id }, state, lag] = [member, stateOf(cluster, member), lagOf(cluster, member)];
  const role = node?.role ?? (member.voter ? 'voter' : 'learner');
  const alarms = alarmsOf(cluster, id).map(({ name, detail }) => h('small.alarm', {}, `${name}: ${detail}`));
  const address = h('small', { title: member.raft && `Raft address: ${member.raft}` }, member.resp || member.raft);
  return [
    [`Node ${id}`, id === cluster.node.id && h('span.muted', {}, ' · this node'), address],
    h(role === 'leader' ? 'span.badge.leader' : 'span.badge', {}, capital(role)),
    [status(state.tone, capital(state.text)), alarms],
    node ? whole(node.applied) : '–',
    lag === null ? '–' : whole(lag),
    dataOf(cluster, id),
    node ? [duration(node.uptime_seconds), h('small', {}, `v${node.program}`)] : '–',
  ];
}

/** @type {(cluster: Cluster, id: number) => Child} */
export function dataOf({ contents }, id) {
  const content = contents[id];
  return content ? [plural(content.keys, 'key'), content.bytes !== null && h('small', {}, bytes(content.bytes))] : '–';
}

/** @type {Record<string, Tone>} */
const LINK_TONES = { up: 'good', slow: 'warn', 'one-way': 'warn', down: 'bad' };

/** @param {Cluster} cluster */
export function linksCard(cluster) {
  const { members, health } = cluster;
  // The last report of a member that has gone silent says nothing of the present.
  const reporting = members.filter((member) => member.node || stateOf(cluster, member).text === 'partitioned').map(({ id }) => id);
  const note = 'Round trip from each row to each column';
  if (members.length < 2) return card('Links', {}, empty('No links', 'There is no other member.'));
  /** @type {(from: number, to: number) => HTMLElement} */
  const cell = (from, to) => {
    if (from === to) return h('td.self');
    const link = health.links.find((link) => link.from === from && link.to === to && reporting.includes(from));
    const state = link?.state ?? 'unknown';
    const time = typeof link?.round_trip_us === 'number' ? latency(link.round_trip_us / 1e6) : null;
    const detail = state === 'up' ? null : (link?.fault ?? time);
    return h(`td.${LINK_TONES[state] ?? 'neutral'}`, {}, (state === 'up' && time) || capital(state), detail && h('small', {}, detail));
  };
  const head = h('tr', {}, h('td'), members.map(({ id }) => h('th', { scope: 'col' }, `Node ${id}`)));
  const rows = members.map((from) =>
    h('tr', {}, h('th', { scope: 'row' }, `Node ${from.id}`), members.map((to) => cell(from.id, to.id))),
  );
  return card('Links', { note }, h('div.scroll', {}, h('table.matrix', {}, h('thead', {}, head), h('tbody', {}, rows))));
}
