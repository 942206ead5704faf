// Draws the charts with uPlot, and keeps those on the page current.

import { explain } from './api.mjs';
import { h, patch } from './dom.mjs';
import { clock, day, moment } from './format.mjs';
import { CHARTS, Period } from './metrics.mjs';
import { card, empty } from './widgets.mjs';

const HEIGHT = 170;
const MIN_REFRESH_SECONDS = 2;
/** The possible seconds between two labels of the time axis. */
const TIME_STEPS = [30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200, 86_400, 172_800];

/** The times at which a leader was elected, in Unix seconds. @type {number[]} */
let elections = [];

/** @param {string} name */
const color = (name) => getComputedStyle(document.documentElement).getPropertyValue(name);

class MetricChart extends HTMLElement {
  /** @type {import('uplot') | undefined} */
  #plot;
  #legend = h('p.legend');
  #message = h('p.message', {}, 'Loading…');
  #resizes = new ResizeObserver(() => this.#plot?.setSize({ width: this.clientWidth, height: HEIGHT }));
  /** What is drawn. @type {Period | undefined} */
  period;

  get chart() {
    return CHARTS[this.dataset.key ?? ''];
  }

  connectedCallback() {
    this.replaceChildren(this.#legend, this.#message);
    this.period = undefined;
    this.#plot = new uPlot(this.#options(), [[], ...this.chart.lines.map(() => [])], this);
    this.#resizes.observe(this);
    this.onkeydown = (/** @type {KeyboardEvent} */ event) => this.#move(event);
    this.onblur = () => this.#plot?.setCursor({ left: -10, top: -10 });
    this.#showValues();
  }

  disconnectedCallback() {
    this.#resizes.disconnect();
    this.#plot?.destroy();
    this.#plot = undefined;
  }

  /** @param {Period} period */
  async load(period) {
    this.period = period;
    try {
      const data = await period.load(this.chart);
      const hasPoints = data.slice(1).some((line) => line.some((point) => point !== null));
      this.#message.textContent = hasPoints ? '' : data[0].length > 1 ? 'No activity in this period' : 'No samples yet';
      // A second line that is always zero, such as that of errors, would only hide the first.
      this.#plot?.series.slice(2).forEach((series, index) => (series.show = data[index + 2].some(Boolean)));
      this.#plot?.setData(data);
      this.#showValues();
    } catch (error) {
      this.#message.textContent = `Not updated. ${explain(error)}`;
      this.period = undefined;
    }
  }

  redraw() {
    this.#plot?.redraw(false, true);
  }

  /** Shows the values at the cursor, or the newest ones. */
  #showValues() {
    const [data, cursor] = [this.#plot?.data ?? [[]], this.#plot?.cursor.idx ?? null];
    const index = cursor ?? data[0].length - 1;
    const values = this.chart.lines.map(({ label, color }, line) => {
      const value = data[line + 1]?.[index] ?? null;
      return h(`span.${color.slice(2)}`, {}, `${label} `, h('b', {}, value === null ? '–' : this.chart.format(value)));
    });
    patch(this.#legend, [values, cursor !== null && index < data[0].length && h('time', {}, moment(data[0][index] * 1000))]);
  }

  /** @param {KeyboardEvent} event */
  #move(event) {
    const [plot, by] = [this.#plot, { ArrowLeft: -1, ArrowRight: 1 }[event.key]];
    if (!plot || !by) return;
    event.preventDefault();
    const time = plot.data[0][(plot.cursor.idx ?? plot.data[0].length) + by];
    if (time !== undefined) plot.setCursor({ left: Math.max(0, plot.valToPos(time, 'x')), top: 0 });
  }

  /** @returns {import('uplot').Options} */
  #options() {
    const common = { font: `11px ${getComputedStyle(this).fontFamily}`, stroke: () => color('--muted'), ticks: { show: false } };
    /** @type {(time: number, step: number) => string} */
    const tick = (time, step) => {
      const text = clock(time * 1000).slice(0, step < 60 ? 8 : 5);
      return step >= 86_400 || text === '00:00' ? day(time * 1000) : text;
    };
    return {
      width: this.clientWidth,
      height: HEIGHT,
      padding: [8, 14, 0, 0],
      legend: { show: false },
      cursor: { y: false, drag: { x: false, y: false } },
      scales: {
        x: { range: () => (this.period ? [this.period.to - this.period.range, this.period.to] : [null, null]) },
        y: { range: (_plot, _min, max) => (max === null ? [null, null] : [0, max * 1.1 || 1]) },
      },
      axes: [
        {
          ...common, size: 26, space: 64, incrs: TIME_STEPS, grid: { show: false },
          values: (_plot, times, _axis, _space, step) => times.map((time) => tick(time, step)),
        },
        {
          ...common, size: 58, space: 28, incrs: this.chart.steps, grid: { stroke: () => color('--line'), width: 1 },
          values: (_plot, values) => values.map(this.chart.format),
        },
      ],
      series: [{}, ...this.chart.lines.map((line, index) => ({
        stroke: () => color(line.color),
        fill: index === 0 ? () => color('--area') : undefined,
        width: 1.5,
        points: { show: false, size: 4, fill: () => color(line.color), filter: isolatedPoints },
      }))],
      hooks: { setCursor: [() => this.#showValues()], draw: [markElections] },
    };
  }
}

customElements.define('metric-chart', MetricChart);

/**
 * The points between two gaps, which no line shows.
 * @param {import('uplot')} plot
 * @param {number} series
 */
function isolatedPoints(plot, series) {
  const points = Array.from(plot.data[series]);
  /** @param {number} index */
  const has = (index) => typeof points[index] === 'number';
  return [...points.keys()].filter((index) => has(index) && !has(index - 1) && !has(index + 1));
}

/** @param {import('uplot')} plot */
function markElections(plot) {
  const { ctx, bbox } = plot;
  ctx.save();
  Object.assign(ctx, { strokeStyle: color('--muted'), lineWidth: devicePixelRatio });
  ctx.setLineDash([3 * devicePixelRatio, 3 * devicePixelRatio]);
  ctx.beginPath();
  for (const x of elections.map((time) => Math.round(plot.valToPos(time, 'x', true)) + 0.5)) {
    if (!(x >= bbox.left && x <= bbox.left + bbox.width)) continue;
    ctx.moveTo(x, bbox.top);
    ctx.lineTo(x, bbox.top + bbox.height);
  }
  ctx.stroke();
  ctx.restore();
}

/**
 * @param {Cluster} cluster
 * @param {string} name A key of `CHARTS`.
 */
export function chartCard(cluster, name) {
  const { title, note } = CHARTS[name];
  const label = `${title} chart. The arrow keys select a time.`;
  return card(title, { note }, cluster.history_interval_seconds === null ?
    empty('The history is off', 'Set metrics.history_retention to see charts.') :
    h('metric-chart', { 'data-key': name, tabindex: 0, role: 'group', 'aria-label': label }));
}

const charts = () => [...document.querySelectorAll('metric-chart')].filter((chart) => chart instanceof MetricChart);

/** Applies a change of the theme. */
export function redrawCharts() {
  for (const chart of charts()) chart.redraw();
}

/** @type {Period | undefined} */
let period;
let isLoading = false;

/**
 * Loads the charts that are new, or a step out of date.
 * @param {Model} model
 */
export async function refreshCharts({ view: { cluster }, events, range, stale }) {
  // A node that has lost contact with the leader sees the same term again.
  elections = [...Map.groupBy(events.filter(({ event }) => event === 'leader'), ({ term }) => term).values()].map(([first]) => first.time_ms / 1000);
  if (isLoading || !cluster?.history_interval_seconds) return;
  const now = new Period(cluster.time_ms / 1000, range, cluster.history_interval_seconds);
  const isDue = period?.range !== range || Math.abs(now.to - period.to) >= Math.max(now.step, MIN_REFRESH_SECONDS);
  // A chart that is new or has failed gets current data, and the others with it.
  if (!isDue && charts().every((chart) => chart.period === period)) return;
  period = now;
  isLoading = true;
  // While the node does not answer, a chart keeps what it has.
  for (const chart of charts().filter((chart) => !stale || !chart.period)) await chart.load(now);
  isLoading = false;
}
