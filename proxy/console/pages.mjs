// The pages, and the frame around them.

import { explain } from './api.mjs';
import { chartCard } from './charts.mjs';
import { clientList } from './clients.mjs';
import { configuration } from './configuration.mjs';
import { h } from './dom.mjs';
import { capital, clock, duration, nodes, whole } from './format.mjs';
import { faults, hasData, tolerance, verdict, votes } from './health.mjs';
import { keyBrowser } from './keys.mjs';
import { dataOf, linksCard, membersCard } from './members.mjs';
import { panel } from './panel.mjs';
import { commandPrompt } from './prompt.mjs';
import { slowLogCard } from './slow-log.mjs';
import { shardsCard } from './shards.mjs';
import { sitesCard } from './sites.mjs';
import { backupCard, hasKiwi, kiwiCard, storageCard } from './storage.mjs';
import { recentEventsCard, timelineCard } from './timeline.mjs';
import { choice, empty, facts, status } from './widgets.mjs';

/** @type {[number, string][]} */
export const RANGES = [[300, '5 min'], [3600, '1 h'], [21_600, '6 h'], [86_400, '24 h'], [604_800, '7 d']];

/** @param {...Child} cards */
const grid = (...cards) => h('div.grid', {}, cards);

/**
 * A page that needs the permission for INFO.
 * @param {(model: Model, cluster: Cluster) => Child} render
 * @returns {(model: Model) => Child}
 */
const ofCluster = (render) => (model) =>
  model.view.cluster ? render(model, model.view.cluster) : h('div.card', {}, empty('Not permitted', explain(model.view.denied.INFO)));

/** @type {Record<string, {title: string, hasCharts?: boolean, render: (model: Model) => Child}>} */
export const PAGES = {
  overview: {
    title: 'Overview',
    hasCharts: true,
    render: ofCluster((model, cluster) => [
      summary(model, cluster),
      cluster.shards.length > 0 && shardsCard(cluster),
      cluster.sites.length > 1 && sitesCard(cluster),
      membersCard(model, cluster),
      grid(chartCard(cluster, 'throughput'), chartCard(cluster, 'writes'), linksCard(cluster), recentEventsCard(model, cluster)),
    ]),
  },
  keys: { title: 'Keys', render: () => panel(keyBrowser) },
  prompt: { title: 'Prompt', render: () => panel(commandPrompt) },
  clients: { title: 'Clients', render: () => panel(clientList) },
  metrics: {
    title: 'Metrics',
    hasCharts: true,
    render: ofCluster((_, cluster) => [
      grid(['throughput', 'writes', 'reads', 'fsync', 'clients', 'memory'].map((name) => chartCard(cluster, name))),
      h('p.muted', {}, 'A dashed line marks a new leader. A gap means that the node was down, or had nothing to measure.'),
    ]),
  },
  timeline: { title: 'Timeline', render: ofCluster(timelineCard) },
  'slow-log': { title: 'Slow log', render: slowLogCard },
  storage: {
    title: 'Storage',
    hasCharts: true,
    render: ofCluster(({ view }, cluster) => [
      grid(storageCard(cluster, view.disk), chartCard(cluster, 'size'), hasKiwi(cluster) && [kiwiCard(cluster), chartCard(cluster, 'backlog')]),
      backupCard(cluster),
    ]),
  },
  config: { title: 'Config', render: () => panel(configuration) },
};

/**
 * What the headline means.
 * @param {Cluster} cluster
 * @returns {Child}
 */
function detail(cluster) {
  if (cluster.conditions.length === 0) {
    return cluster.node.role === 'standalone' ? 'This node runs without a cluster, so its data is not replicated.' : 'Every member is up, and none has an alarm.';
  }
  return faults(cluster).map(({ text, remedy, page }) => h('span.fault', {}, `${text} (${remedy}). `, h('a', { href: `#${page}` }, PAGES[page].title)));
}

/**
 * The newest comparison that found no difference, and the members that it left out.
 * @param {Cluster} cluster
 * @returns {[string, string?]}
 */
function comparison({ contents, members, time_ms: now }) {
  const [last] = Object.values(contents).filter(({ compared }) => compared.length > 0).sort((a, b) => Number(b.equal_ms) - Number(a.equal_ms));
  if (!last) return ['Not yet'];
  const others = members.map(({ id }) => id).filter((id) => !last.compared.includes(id));
  return [`${duration((now - Number(last.equal_ms)) / 1000)} ago`, capital(nodes(last.compared)) + (others.length > 0 ? `, without ${nodes(others)}` : '')];
}

/**
 * @param {Model} model
 * @param {Cluster} cluster
 */
function summary({ stale }, cluster) {
  const [{ tone, title }, { node, members }] = [verdict(cluster), cluster];
  const [{ total, answering }, isMember] = [votes(members), node.cluster_id !== '' && !['standalone', 'removed'].includes(node.role)];
  const headline = stale ? [h('h2', {}, 'Unknown'), h('p', {}, `The last known state was “${title}”.`)] : [h('h2', {}, title), h('p', {}, detail(cluster))];
  return h('section.card.summary', { 'data-key': 'summary', 'aria-label': 'Summary' },
    h(`div.verdict.${stale ? 'neutral' : tone}`, { role: 'status' }, headline),
    facts('tiles', [
      isMember && ['Leader', node.leader === null ? 'None' : `Node ${node.leader}`, `Term ${whole(node.term)}`],
      isMember && ['Voters up', `${answering} of ${total}`, hasData(cluster) ? capital(tolerance(members)) : undefined],
      hasData(cluster) ? ['Data', dataOf(cluster, node.id)] : ['Data', 'Unknown', 'Not in the cluster yet'],
      members.length > 1 && hasData(cluster) && ['Compared equal', ...comparison(cluster)],
    ]));
}

/**
 * What must be known on every page: that it is out of date, or that the cluster does not serve.
 * @param {Model} model
 * @param {string} page
 */
function banner({ stale, view: { cluster } }, page) {
  const state = page !== 'overview' && cluster && verdict(cluster);
  /** @type {(tone: Tone, title: string, text: Child) => HTMLElement} */
  const notice = (tone, title, text) => h(`p.notice.${tone}`, { 'data-key': 'banner', role: 'alert' }, h('strong', {}, `${title}. `), text);
  if (stale) {
    return notice('bad', 'Out of date', `${stale.reason} This is what it reported at ${clock(stale.since)}. ` +
      'The console keeps trying; the other nodes have consoles of their own.');
  }
  return state && state.tone !== 'good' && notice(state.tone, state.title, detail(cluster));
}

const brand = () => h('p.brand', {}, h('img', { src: '/ui/icon.svg', alt: '', width: 26, height: 26 }), 'kiwi-raft');

/**
 * @param {Model} model
 * @param {string} page A key of `PAGES`.
 * @param {string} theme
 */
export function frame(model, page, theme) {
  const [{ user, cluster }, { title, hasCharts, render }] = [model.view, PAGES[page]];
  const links = Object.entries(PAGES).map(([name, { title }]) => h('a', { href: `#${name}`, 'aria-current': name === page && 'page' }, title));
  const account = h('div.account', {},
    h('span.user', { title: user.name }, h('span.muted', {}, 'User '), h('bdi', {}, user.name)),
    user.method === 'password' ? h('button.quiet', { 'data-action': 'sign-out' }, 'Sign out') :
      h('button.quiet', { 'data-action': 'sign-in' }, 'Switch user'),
    h('button.quiet', { 'data-action': 'theme' }, `Theme: ${theme}`));
  const place = cluster && [`Node ${cluster.node.id}`, cluster.node.cluster_id && ` of cluster ${cluster.node.cluster_id.slice(0, 12)}`];
  return [
    h('header.bar', {}, h('div', {}, brand(), h('nav', { 'aria-label': 'Pages' }, links), account)),
    h('main', {},
      h('div.heading', {},
        h('div', {}, h('h1', {}, title), h('p.muted', {}, place, model.stale ? status('bad', 'Disconnected') : status('good', 'Live'))),
        hasCharts && typeof cluster?.history_interval_seconds === 'number' && choice('Period of the charts', 'range', RANGES, model.range)),
      banner(model, page),
      h(model.stale ? 'div.page.stale' : 'div.page', { 'data-key': page }, render(model))),
    h('footer.muted', {}, cluster && `raft-proxy ${cluster.node.program} · `, 'Charts by ', h('a', { href: '/ui/vendor/LICENSE' }, 'uPlot')),
  ];
}

/**
 * The page before the node has given any view.
 * @param {string} reason
 */
export function unavailable(reason) {
  return h('main.centered', {}, h('div.card.form', { role: 'alert' }, brand(), h('h1', {}, 'Not available yet'), h('p', {}, reason),
    h('p.muted', {}, 'The console keeps trying.')));
}
