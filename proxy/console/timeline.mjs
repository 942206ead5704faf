// The elections, alarms, conditions and membership changes that the node has observed.

import { h } from './dom.mjs';
import { capital, clock, day, duration } from './format.mjs';
import { titleOf } from './health.mjs';
import { card, choice, empty } from './widgets.mjs';

const RECENT = 5;
/** @type {[string, string][]} */
const FILTERS = [['all', 'All'], ['elections', 'Elections'], ['alarms', 'Alarms'], ['members', 'Members']];

/**
 * @param {ClusterEvent} event
 * @returns {[string, Tone, string, string?]} The group, the tone, the title and a detail.
 */
function describe({ event, member, term, voter, state, name, detail }) {
  const node = `Node ${member}`;
  switch (event) {
    case 'leader': return ['elections', 'info', `${node} is the leader`, `Term ${term}`];
    case 'leader_lost': return ['elections', 'warn', 'This node knows no leader', `${node} was the leader`];
    case 'quorum_lost': return ['elections', 'bad', 'This node lost its quorum'];
    case 'quorum_restored': return ['elections', 'good', 'This node regained its quorum'];
    case 'alarm_raised': return ['alarms', 'bad', `${node} raised the alarm ${name}`, detail];
    case 'alarm_cleared': return ['alarms', 'good', `${node} cleared the alarm ${name}`];
    case 'condition_raised': return ['alarms', 'warn', titleOf(String(name)), capital(String(detail))];
    case 'condition_cleared': return ['alarms', 'good', `Ended: ${titleOf(String(name))}`];
    case 'started': return ['members', 'neutral', 'This node started', 'It records nothing while it is down'];
    case 'member_added': return ['members', 'info', `${node} was added as a ${voter ? 'voter' : 'learner'}`];
    case 'member_removed': return ['members', 'neutral', `${node} was removed`];
    case 'member_promoted': return ['members', 'info', `${node} became a voter`];
    case 'member_demoted': return ['members', 'neutral', `${node} became a learner`];
    case 'member_state': return ['members', state === 'up' ? 'good' : state === 'partitioned' ? 'warn' : 'bad', `${node} is ${state}`];
    default: return ['members', 'neutral', event];
  }
}

/**
 * @param {ClusterEvent[]} events Oldest first.
 * @param {(ms: number) => string} when
 */
function list(events, when) {
  const items = events.map((event) => {
    const [, tone, title, detail] = describe(event);
    const time = h('time', { datetime: new Date(event.time_ms).toISOString() }, when(event.time_ms));
    return h(`li.${tone}`, {}, h('div', {}, title, detail && h('small', {}, detail)), time);
  });
  return h('ol.events', {}, items.reverse());
}

/**
 * @param {Model} model
 * @param {Cluster} cluster
 */
export function recentEventsCard({ events }, { time_ms: now }) {
  const content = events.length > 0 ? list(events.slice(-RECENT), (ms) => `${duration((now - ms) / 1000)} ago`) :
    empty('No events', 'Elections, alarms and membership changes appear here.');
  return card('Recent events', { tools: h('a', { href: '#timeline' }, 'View all') }, content);
}

/**
 * @param {Model} model
 * @param {Cluster} cluster
 */
export function timelineCard({ events, filter }, cluster) {
  /** @type {Map<string, ClusterEvent[]>} */
  const days = new Map();
  for (const event of events.filter((event) => filter === 'all' || describe(event)[0] === filter)) {
    const date = new Date(event.time_ms).toDateString();
    if (!days.has(date)) days.set(date, []);
    days.get(date)?.push(event);
  }
  const content = [...days.values()].reverse().map((events) => [h('h3', {}, day(events[0].time_ms)), list(events, clock)]);
  return card(
    'Events',
    { note: `As node ${cluster.node.id} observed them, newest first`, tools: choice('Kind of event', 'filter', FILTERS, filter) },
    content.length > 0 ? content : empty('No events', 'This node has recorded no events of this kind.'),
  );
}
