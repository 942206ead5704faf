// Turns samples of `/metrics/history` into the points of a chart. A null is a gap: nothing is known of that time.

/** Samples that are further apart than this many steps have a gap between them. */
const MAX_STEPS_APART = 3;

/**
 * The times of a chart. Where the node was down, there is an extra time at which no metric has a value.
 * @param {[number, number][]} starts The samples of `process_start_time_seconds`, which every sample of a node has.
 * @param {number} step
 * @returns {{time: number, isSampled: boolean}[]}
 */
export function axis(starts, step) {
  return starts.flatMap(([time, start], index) => {
    const [before, earlierStart] = starts[index - 1] ?? [time, start];
    const isBroken = start !== earlierStart || time - before > MAX_STEPS_APART * step;
    return [...(isBroken ? [{ time: (before + time) / 2, isSampled: false }] : []), { time, isSampled: true }];
  });
}

/** @typedef {ReturnType<typeof axis>} Axis */

/**
 * The sum of all series at each time.
 * @param {Axis} times
 * @param {HistorySeries[]} series
 * @returns {(number | null)[]}
 */
export function sum(times, series) {
  /** @type {Map<number, number>} */
  const sums = new Map();
  for (const [time, value] of series.flatMap(({ values }) => values)) sums.set(time, (sums.get(time) ?? 0) + value);
  return times.map(({ time }) => sums.get(time) ?? null);
}

/**
 * The increase of counters since the time before. A counter appears with its first event, so until then it is 0.
 * @param {Axis} times
 * @param {HistorySeries[]} series
 */
function increase(times, series) {
  const totals = sum(times, series).map((total, index) => (times[index].isSampled ? (total ?? 0) : null));
  return totals.map((total, index) => {
    const before = totals[index - 1] ?? null;
    return total === null || before === null || total < before ? null : total - before;
  });
}

/**
 * The increase of counters for each second.
 * @param {Axis} times
 * @param {HistorySeries[]} series
 */
export function rate(times, series) {
  return increase(times, series).map((count, index) => count && count / (times[index].time - times[index - 1].time));
}

/**
 * A quantile of what a histogram observed since the time before, interpolated within its bucket as in Prometheus.
 * @param {Axis} times
 * @param {HistorySeries[]} series The histogram's buckets.
 * @param {number} fraction
 */
export function quantile(times, series, fraction) {
  const buckets = series
    .map((one) => ({ bound: one.labels.le === '+Inf' ? Infinity : Number(one.labels.le), counts: increase(times, [one]) }))
    .sort((a, b) => a.bound - b.bound);
  return times.map((_, index) => {
    const rank = fraction * (buckets.at(-1)?.counts[index] ?? 0);
    if (rank === 0) return null;
    let [lower, below] = [0, 0];
    for (const { bound, counts } of buckets.slice(0, -1)) {
      const count = counts[index] ?? 0;
      if (count >= rank) return lower + ((bound - lower) * (rank - below)) / (count - below);
      [lower, below] = [bound, count];
    }
    return lower;
  });
}
