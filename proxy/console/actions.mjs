// Changes of the cluster.

import { request } from './api.mjs';
import { openDialog } from './dialog.mjs';
import { h } from './dom.mjs';
import { plural } from './format.mjs';
import { hasData, tolerance, votes } from './health.mjs';

/** How often the members are requested while a replacement is being accepted. */
const POLL_MS = 250;
/** The button of a dialog that only explains. */
const DONE = { verb: 'Done', isLocal: true, run: async () => '' };

/**
 * What is left of the majority if a member stops voting.
 * @param {Cluster} cluster
 * @param {number} id
 */
function withoutVote(cluster, id) {
  const { members } = cluster;
  if (!hasData(cluster)) return h('p.notice.warn', {}, 'The data is not replicated yet, so this node may have the only copy.');
  if (!members.some((member) => member.id === id && member.voter)) return null;
  const rest = members.filter((member) => member.id !== id);
  const { total, answering, needed } = votes(rest);
  const text = answering < needed ? 'no majority of them answers, so the change will be refused' : `the cluster ${tolerance(rest)}`;
  return h(answering > needed ? 'p' : 'p.notice.warn', {}, `With ${plural(total, 'voter')} left, ${text}.`);
}

/**
 * With `cluster.size`, the configuration declares the members, so there is nothing to send.
 * @param {Cluster} cluster
 * @returns {Action}
 */
const grow = ({ size }) => ({
  title: 'Add a node',
  content: [
    h('p', {}, `On all nodes, add its address to cluster.join or to the DNS records, raise cluster.size to ${size + 1}, and reload.`),
    h('p', {}, 'Then start it with the same configuration and an empty data directory. It gets an id, catches up and votes.'),
  ],
  ...DONE,
});

/** @param {number} id */
const typedId = (id) =>
  h('label', {}, `Type ${id} to confirm`, h('input', { required: true, pattern: id, autocomplete: 'off', inputmode: 'numeric' }));

/**
 * Starts a replacement. The node replies only once the new member has caught up, which it cannot do before it has joined.
 * @param {Cluster} cluster
 * @param {{raft: string, id: number, replaces: number}} body
 * @returns {Promise<number>} The id of the new member, as soon as it is one.
 */
async function replace({ members }, body) {
  /** @type {Promise<number>} */
  const replaced = request('POST', '/cluster/members', { body }).then(({ id }) => id);
  /** @param {Member} member */
  const isNew = ({ id, raft }) => raft === body.raft && members.every((known) => known.id !== id);
  for (;;) {
    const listed = new Promise((resolve) => setTimeout(resolve, POLL_MS)).then(() => request('GET', '/cluster/members'));
    const id = await Promise.race([replaced, listed.then((now) => now.members.find(isNew)?.id, () => null)]);
    if (id) return id;
  }
}

/** @type {(cluster: Cluster, denied: View['denied']) => Action} */
function add(cluster, denied) {
  const { raft: seed } = cluster.members.find(({ id }) => id === cluster.node.leader) ?? cluster.members[0];
  const join = () => h('p', {}, h('code', {}, `raft-proxy ctl join ${seed} --addr NEW_NODE`), h('small', {}, 'NEW_NODE is its address for clients.'));
  const [replaces, confirmation] = [/** @type {HTMLSelectElement} */ (h('select', {},
    !('RAFT.NODE ADD' in denied) && h('option', { value: '' }, 'No member'),
    !('RAFT.NODE REPLACE' in denied) && cluster.members.map(({ id }) => h('option', { value: id }, `Node ${id}, which is then removed for good`)),
  )), h('div')];
  const askForId = () => confirmation.replaceChildren(replaces.value && typedId(Number(replaces.value)));
  replaces.onchange = askForId;
  askForId();
  return {
    title: 'Add a node',
    content: [
      h('p', {}, "Start the node with this cluster's secret and an empty data directory. After adding it here, make it join:"),
      join(),
      h('label', {}, 'Raft address', h('input', { name: 'raft', required: true, placeholder: '10.0.0.4:16400', spellcheck: 'false' })),
      h('label', {}, 'Node id', h('input', { name: 'id', type: 'number', min: 1, max: Number.MAX_SAFE_INTEGER, placeholder: 'Assigned if empty' })),
      h('label', {}, 'Replaces', replaces),
      confirmation,
    ],
    verb: 'Add node',
    run: async (fields) => {
      const [body, old] = [{ raft: String(fields.get('raft')).trim(), id: Number(fields.get('id')) }, Number(replaces.value)];
      const id = old ? await replace(cluster, { ...body, replaces: old }) : (await request('POST', '/cluster/members', { body })).id;
      const next = h('p', {}, 'It votes once it has caught up.', old > 0 && ` Node ${old} is then removed.`);
      return { title: `Node ${id} was added, and must now join`, content: [join(), next], ...DONE };
    },
  };
}

/** @type {Record<string, (cluster: Cluster, id: number, denied: View['denied']) => Action>} */
const ACTIONS = {
  transfer: (_, id) => ({
    title: `Make node ${id} the leader?`,
    content: h('p', {}, 'The current leader hands over. Clients see a short pause and no error.'),
    verb: 'Transfer leadership',
    run: () => request('PUT', '/cluster/leader', { body: { id } }).then(() => `Node ${id} is now the leader.`),
  }),
  promote: (_, id) => ({
    title: `Promote node ${id}?`,
    content: h('p', {}, 'It becomes a voter once it has caught up, and then counts towards the majority.'),
    verb: 'Promote',
    run: () => request('POST', '/cluster/voters', { body: { id } }).then(() => `Node ${id} is now a voter.`),
  }),
  demote: (cluster, id) => ({
    title: `Demote node ${id}?`,
    content: [h('p', {}, 'It becomes a learner, which keeps all data but does not vote or lead.'), withoutVote(cluster, id)],
    verb: 'Demote',
    run: () => request('DELETE', `/cluster/voters?id=${id}`).then(() => `Node ${id} is now a learner.`),
  }),
  remove: (cluster, id) => ({
    title: `Remove node ${id}?`,
    content: [
      h('p', {}, 'This cannot be undone. The node can rejoin only with a new id, and without its data.'),
      cluster.size > 0 && h('p.notice.warn', {}, `To shrink the cluster, first take the node out of cluster.join and lower cluster.size (${cluster.size}) on all nodes.`,
        cluster.rejoin && ' While it is listed, it discards its data and comes back as a new member.'),
      id === cluster.node.id && h('p', {}, 'It serves this console, so continue on another node afterwards.'),
      withoutVote(cluster, id),
      typedId(id),
    ],
    verb: 'Remove node',
    isDangerous: true,
    run: () => request('DELETE', `/cluster/members?id=${id}`).then(() => `Node ${id} was removed.`),
  }),
  add: (cluster, _, denied) => (cluster.size > 0 ? grow(cluster) : add(cluster, denied)),
};

/**
 * Opens the dialog of an action, if there is one of this name.
 * @param {string} name
 * @param {View} view
 * @param {number} id The member that it concerns.
 */
export function confirmAction(name, { cluster, denied }, id) {
  if (cluster && Object.hasOwn(ACTIONS, name)) openDialog(ACTIONS[name](cluster, id, denied));
}
