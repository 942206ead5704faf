// The sites of the cluster, with their roles and lag.

import { capital, duration, nodes } from './format.mjs';
import { card, status, table } from './widgets.mjs';

const COLUMNS = ['Site', 'Role', 'Lag', 'Members'].map((label) => ({ label }));

/** @param {Cluster} cluster */
export function sitesCard({ sites }) {
  const rows = sites.map(({ name, role, lag_seconds: lag, nodes: members }) => ({
    key: name,
    cells: [
      name || 'None',
      status(role === 'active' ? 'good' : role === 'fenced' ? 'bad' : 'neutral', capital(role)),
      role === 'standby' && (lag < 10 ? `${lag.toFixed(1)} s` : duration(lag)),
      capital(nodes(members.map(({ id }) => id))),
    ],
  }));
  return card('Sites', { note: 'A takeover loses the writes within the lag' }, table(COLUMNS, rows));
}
