// What the members' reports amount to.

import { plural } from './format.mjs';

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
 * The state of the cluster in one line.
 * @param {Cluster} cluster
 * @returns {{tone: Tone, title: string, detail: string, canChange: boolean}}
 */
export function verdict(cluster) {
  const { node, members, health } = cluster;
  /** @type {(tone: Tone, title: string, detail: string, canChange?: boolean) => ReturnType<typeof verdict>} */
  const is = (tone, title, detail, canChange = false) => ({ tone, title, detail, canChange });
  if (node.role === 'removed') return is('bad', 'Removed', 'This node is no longer a member. Stop it, and use the console of another node.');
  if (node.role === 'standalone') {
    if (!node.storage.ok) return is('bad', 'Storage failure', node.storage.detail);
    return is('good', 'Standalone', 'This node runs without a cluster, so its data is not replicated.');
  }
  if (!node.cluster_id) return is('warn', 'No cluster', 'This node is waiting to form or join a cluster.');
  const { total, answering, needed } = votes(members);
  if (!health.quorum && answering < needed) {
    return is('bad', 'No quorum', `This node reaches ${answering} of ${plural(total, 'voter')}, and needs ${needed} for ` +
      'writes and linearizable reads. The others are down, or this node is cut off from them.');
  }
  if (node.leader === null) return is('warn', 'No leader', 'Writes and linearizable reads wait until a leader is elected.');
  const problems = members.flatMap((member) => {
    const { tone, text } = stateOf(cluster, member);
    const alarms = alarmsOf(cluster, member.id).map(({ name }) => `Node ${member.id} has the alarm ${name}.`);
    return tone === 'good' ? alarms : [`Node ${member.id} is ${text}.`, ...alarms];
  });
  if (cluster.backup.backup_last_error) problems.push('Scheduled backups are failing.');
  if (problems.length > 0) return is('warn', 'Degraded', problems.join(' '), true);
  return is('good', 'Healthy', 'Every member is up, and none has an alarm.', true);
}
