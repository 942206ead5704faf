// Changes of the cluster. Each is confirmed in a dialog, which also shows why it failed.

import { RequestError, explain, request } from './api.mjs';
import { byId, h } from './dom.mjs';
import { plural } from './format.mjs';
import { tolerance, votes } from './health.mjs';

const TOAST_MS = 8000;

/**
 * @typedef {object} Action
 * @property {string} title
 * @property {Child} content
 * @property {string} verb
 * @property {boolean} [isDangerous]
 * @property {(fields: FormData) => Promise<string>} run Resolves to what was done.
 */

/**
 * What is left of the majority if a member stops voting.
 * @param {Cluster} cluster
 * @param {number} id
 */
function withoutVote({ members }, id) {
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
  verb: 'Done',
  run: async () => '',
});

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
      h('label', {}, `Type ${id} to confirm`, h('input', { required: true, pattern: id, autocomplete: 'off', inputmode: 'numeric' })),
    ],
    verb: 'Remove node',
    isDangerous: true,
    run: () => request('DELETE', `/cluster/members?id=${id}`).then(() => `Node ${id} was removed.`),
  }),
  add: (cluster, _, denied) => (cluster.size > 0 ? grow(cluster) : {
    title: 'Add a node',
    content: [
      h('p', {}, "Start the node with this cluster's secret and an empty data directory. After adding it, make it join with ",
        h('code', {}, 'raft-proxy ctl join'), '. It votes once it has caught up.'),
      h('label', {}, 'Raft address', h('input', { name: 'raft', required: true, placeholder: '10.0.0.4:16400', spellcheck: 'false' })),
      h('label', {}, 'Node id', h('input', { name: 'id', type: 'number', min: 1, max: Number.MAX_SAFE_INTEGER, placeholder: 'Assigned if empty' })),
      h('label', {}, 'Replaces', h('select', { name: 'replaces' },
        !('RAFT.NODE ADD' in denied) && h('option', { value: '' }, 'No member'),
        !('RAFT.NODE REPLACE' in denied) && cluster.members.map(({ id }) => h('option', { value: id }, `Node ${id}, which is then removed for good`)))),
    ],
    verb: 'Add node',
    run: async (fields) => {
      const replaces = fields.get('replaces') ? Number(fields.get('replaces')) : undefined;
      const body = { raft: String(fields.get('raft')).trim(), id: Number(fields.get('id')), replaces };
      const { id } = await request('POST', '/cluster/members', { body });
      return replaces ? `Node ${id} has replaced node ${replaces}.` : `Node ${id} was added, and must now join.`;
    },
  }),
};

/** @type {ReturnType<typeof setTimeout> | undefined} */
let toastTimer;

/** @param {string} text */
export function toast(text) {
  const element = byId('toast', HTMLElement);
  element.textContent = text;
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => element.replaceChildren(), TOAST_MS);
}

/**
 * Opens the dialog of an action, if there is one of this name.
 * @param {string} name
 * @param {View} view
 * @param {number} id The member that it concerns.
 */
export function confirmAction(name, { cluster, denied }, id) {
  if (cluster && Object.hasOwn(ACTIONS, name)) openDialog(ACTIONS[name](cluster, id, denied));
}

/** @param {Action} action */
export function openDialog(action) {
  const dialog = byId('dialog', HTMLDialogElement);
  const failure = h('p.notice.bad', { role: 'alert' });
  const cancel = h('button', { type: 'button' }, 'Cancel');
  const submit = h(action.isDangerous ? 'button.danger' : 'button.primary', {}, action.verb);
  const form = /** @type {HTMLFormElement} */ (
    h('form.form', {}, h('h2', { id: 'dialog-title' }, action.title), action.content, failure, h('div.buttons', {}, cancel, submit))
  );
  const isShown = () => dialog.open && form.isConnected;
  cancel.onclick = () => dialog.close();
  form.onsubmit = async (event) => {
    event.preventDefault();
    // A request that was sent cannot be cancelled.
    [cancel.textContent, submit.textContent, failure.textContent] = ['Close', 'Working…', ''];
    submit.toggleAttribute('disabled', true);
    try {
      toast(await action.run(new FormData(form)));
      if (isShown()) dialog.close();
    } catch (error) {
      const isUnknown = error instanceof RequestError && [0, 504].includes(error.status);
      const text = explain(error) + (isUnknown ? ' The change may still take effect, so check before you retry.' : '');
      if (isShown()) failure.textContent = text;
      else toast(`${action.verb}: ${text}`);
      submit.textContent = action.verb;
      submit.toggleAttribute('disabled', false);
    }
  };
  dialog.replaceChildren(form);
  dialog.showModal();
}
