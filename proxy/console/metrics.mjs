// What each chart shows, and how it is read from `/metrics/history`.

import { request } from './api.mjs';
import { bytes, compact, latency } from './format.mjs';
import { axis, quantile, rate, sum } from './series.mjs';

/** The most points of a chart. */
const POINTS = 150;
/** A query of several days reads the whole history, and may wait for others. */
const TIMEOUT_MS = 60_000;

/**
 * @typedef {object} Line
 * @property {string} label
 * @property {string} color The name of a CSS variable.
 * @property {string} metric
 * @property {(times: import('./series.mjs').Axis, series: HistorySeries[]) => (number | null)[]} points
 *
 * @typedef {object} Chart
 * @property {string} title
 * @property {string} note
 * @property {(value: number) => string} format
 * @property {number[]} [steps] The possible distances between grid lines.
 * @property {Line[]} lines
 */

const POWERS = Array.from({ length: 50 }, (_, power) => power);
const BYTES = { format: bytes, steps: POWERS.map((power) => 2 ** power) };
const COUNT = { format: compact, steps: POWERS.slice(0, 12).flatMap((power) => [1, 2, 5].map((digit) => digit * 10 ** power)) };

/** @type {(title: string, note: string, histogram: string) => Chart} */
function percentiles(title, note, histogram) {
  /** @type {(percent: number, color: string) => Line} */
  const line = (percent, color) => ({
    label: `p${percent}`,
    color,
    metric: `raft_proxy_${histogram}_duration_seconds_bucket`,
    points: (times, series) => quantile(times, series, percent / 100),
  });
  return { title, note, format: latency, lines: [line(50, '--series-1'), line(99, '--series-2')] };
}

/** @type {(label: string, metric: string, points: Line['points'], color?: string) => Line} */
const line = (label, metric, points, color = '--series-1') => ({ label, metric, points, color });

/** @type {Record<string, Chart>} */
export const CHARTS = {
  throughput: {
    title: 'Throughput',
    note: "Per second, from this node's clients",
    format: compact,
    lines: [line('Commands', 'raft_proxy_commands_total', rate), line('Errors', 'raft_proxy_error_replies_total', rate, '--bad')],
  },
  writes: percentiles('Write latency', "For this node's clients, per group of writes", 'write'),
  reads: percentiles('Read latency', "For this node's clients, per group of reads", 'read'),
  fsync: percentiles('Log sync time', "Of this node's disk", 'disk_wal_fsync'),
  clients: { title: 'Clients', note: 'Connected to this node', ...COUNT, lines: [line('Connections', 'raft_proxy_connected_clients', sum)] },
  memory: { title: 'Memory', note: "Of this node's process", ...BYTES, lines: [line('Resident', 'process_resident_memory_bytes', sum)] },
  size: { title: 'Data size', note: "This node's data or index, without the log and snapshots", ...BYTES, lines: [line('Size', 'raft_proxy_storage_bytes', sum)] },
  backlog: {
    title: "Kiwi's backlog",
    note: "Changes that this node's Kiwi has yet to receive",
    ...COUNT,
    lines: [line('Pending', 'raft_proxy_storage_pending_changes', sum)],
  },
};

/** One period of the history. Each metric is fetched once, however many lines use it. */
export class Period {
  /** @type {Map<string, Promise<HistorySeries[]>>} */
  #metrics = new Map();

  /**
   * @param {number} now Unix seconds, by the node's clock.
   * @param {number} range Seconds.
   * @param {number} interval The seconds between two samples.
   */
  constructor(now, range, interval) {
    this.range = range;
    this.step = Math.ceil(range / POINTS / interval) * interval;
    // The newest sample may be in the middle of being written, and so be in one answer and not in another.
    this.to = now - 0.5;
    // Whole steps, so that a point does not change from one refresh to the next.
    this.from = Math.floor((this.to - range) / this.step - 1) * this.step;
  }

  /** @param {string} name */
  #fetch(name) {
    const query = new URLSearchParams({ name, from: this.from.toFixed(3), to: this.to.toFixed(3), step: this.step.toFixed(3) });
    const series = this.#metrics.get(name) ??
      request('GET', `/metrics/history?${query}`, { timeoutMs: TIMEOUT_MS }).then((answer) => answer.series);
    this.#metrics.set(name, series);
    return series;
  }

  /**
   * @param {Chart} chart
   * @returns {Promise<[number[], ...(number | null)[][]]>} The times, and the points of each line.
   */
  async load(chart) {
    const [starts] = await this.#fetch('process_start_time_seconds');
    const times = axis(starts?.values ?? [], this.step);
    const lines = [];
    // One after the other: the node runs one query at a time.
    for (const { metric, points } of chart.lines) lines.push(points(times, await this.#fetch(metric)));
    return [times.map(({ time }) => time), ...lines];
  }
}
