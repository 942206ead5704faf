// What the members' reports amount to.

import { capital, plural } from './format.mjs';

/** @type {Record<string, string>} The headlines of the conditions that rule out membership changes. */
const UNAVAILABLE = { 'no-cluster': 'No cluster', removed: 'Removed', 'no-quorum': 'No quorum', 'no-leader': 'No leader' };
/** @type {Record<string, string>} The headlines of the other conditions that restrict clients. */
const RESTRICTED = { 'out-of-memory': 'Out of memory', 'disks-full': 'Disks full', 'read-only': 'Read-only', loading: 'Loading', 'not-replicated': 'Not replicated' };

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
 * The server's conditions in one line. The first is the most severe.
 * @param {Cluster} cluster
 * @returns {{tone: Tone, title: string, detail: string, canChange: boolean}}
 */
export function verdict(cluster) {
  const { node, conditions } = cluster;
  const isStandalone = node.role === 'standalone';
  const [first] = conditions;
  if (!first) {
    const detail = isStandalone ? 'This node runs without a cluster, so its data is not replicated.' : 'Every member is up, and none has an alarm.';
    return { tone: 'good', title: isStandalone ? 'Standalone' : 'Healthy', detail, canChange: !isStandalone };
  }
  return {
    tone: first.severity === 'critical' ? 'bad' : 'warn',
    title: UNAVAILABLE[first.name] ?? RESTRICTED[first.name] ?? (first.severity === 'info' ? 'Healthy' : 'Degraded'),
    detail: conditions.map(({ node, message, remedy }) => `${node === null ? capital(message) : `Node ${node}: ${message}`} (${remedy}).`).join(' '),
    canChange: !isStandalone && !(first.name in UNAVAILABLE),
  };
}
