// What the members' reports amount to.

import { capital, nodes, plural } from './format.mjs';

/** @type {Record<string, string>} The headlines of the conditions that rule out membership changes. */
const UNAVAILABLE = { 'no-cluster': 'No cluster', removed: 'Removed', 'no-quorum': 'No quorum', 'no-leader': 'No leader' };
/** @type {Record<string, string>} The headlines of the other conditions that restrict clients. */
const RESTRICTED = { 'out-of-memory': 'Out of memory', 'disks-full': 'Disks full', 'read-only': 'Read-only', loading: 'Loading', 'not-replicated': 'Not replicated', unclaimed: 'Unclaimed', 'shard-down': 'Shard down' };

/** @type {Record<string, string[]>} The conditions that say the same as a member's alarm or state. */
const ECHOES = { 'no leader': ['no-leader', 'no-quorum'], 'disk-full': ['disks-full'], 'replicaof-stopped': ['source-down'] };
/** The conditions that the Storage page tells more about. The timeline has the others. */
const OF_STORAGE = ['disks-full', 'backup-failing', 'restore-check-failed'];

/** @param {string} name Of a condition. */
export const titleOf = (name) => UNAVAILABLE[name] ?? RESTRICTED[name] ?? capital(name.replaceAll('-', ' '));

/**
 * Whether the cluster holds the clients' data. Before an adoption, only one Kiwi does.
 * @param {Cluster} cluster
 */
export const hasData = ({ node, contents }) => node.id in contents;

/**
 * @param {Cluster} cluster
 * @param {number} id
 */
export const alarmsOf = (cluster, id) => cluster.health.members.find((member) => member.id === id)?.alarms ?? [];

/**
 * A member's state. The health monitor takes seconds to decide, so a missing answer counts at once.
 * @param {Cluster} cluster
 * @param {Member} member
 * @returns {{tone: Tone, text: string}}
 */
export function stateOf(cluster, member) {
  const state = cluster.health.members.find(({ id }) => id === member.id)?.state;
  if (state === 'partitioned') return { tone: 'warn', text: state };
  if (!member.node) {
    return state === 'dead' || state === 'unreachable' ? { tone: 'bad', text: state } : { tone: 'warn', text: 'silent' };
  }
  return member.node.storage.ok ? { tone: 'good', text: 'up' } : { tone: 'bad', text: 'unable to use its storage' };
}

/**
 * The entries that a member has yet to apply, compared with the most advanced one; null if it did not answer.
 * @param {Cluster} cluster
 * @param {Member} member
 */
export function lagOf(cluster, member) {
  return member.node && Math.max(...cluster.members.map(({ node }) => node?.applied ?? 0)) - member.node.applied;
}

/**
 * How many voters there are, answer, and are needed.
 * @param {Member[]} members
 */
export function votes(members) {
  const voters = members.filter((member) => member.voter);
  const [total, answering] = [voters.length, voters.filter((member) => member.node).length];
  return { total, answering, needed: Math.floor(total / 2) + 1 };
}

/**
 * @param {Member[]} members
 * @returns {string} How many more voters may fail.
 */
export function tolerance(members) {
  const { answering, needed } = votes(members);
  if (answering < needed) return `${needed} are needed`;
  return answering === needed ? 'tolerates no failure' : `tolerates ${plural(answering - needed, 'failure')}`;
}

/**
 * Each fault once, with the members that have it, and the page that tells more.
 * @param {Cluster} cluster
 */
export function faults({ conditions }) {
  const distinct = conditions.filter(({ node, message }) =>
    node === null || !conditions.some(({ name }) => ECHOES[message.split(':')[0]]?.includes(name)));
  return [...Map.groupBy(distinct, ({ message }) => message).values()].map((same) => {
    const [{ name, message, remedy }, ids] = [same[0], same.flatMap(({ node }) => node ?? [])];
    const text = capital(ids.length > 0 ? `${nodes(ids)}: ${message}` : message);
    return { text, remedy, page: OF_STORAGE.includes(name) ? 'storage' : 'timeline' };
  });
}

/**
 * The headline of the server's conditions. The first is the most severe.
 * @param {Cluster} cluster
 * @returns {{tone: Tone, title: string, isAvailable: boolean}}
 */
export function verdict({ node, conditions: [first] }) {
  if (!first) return { tone: 'good', title: node.role === 'standalone' ? 'Standalone' : 'Healthy', isAvailable: true };
  return {
    tone: first.severity === 'critical' ? 'bad' : 'warn',
    title: UNAVAILABLE[first.name] ?? RESTRICTED[first.name] ?? (first.severity === 'info' ? 'Healthy' : 'Degraded'),
    isAvailable: !(first.name in UNAVAILABLE),
  };
}
