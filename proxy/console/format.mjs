// Numbers and times as text. Times are in the browser's time zone.

const WHOLE = new Intl.NumberFormat('en');
const ROUNDED = new Intl.NumberFormat('en', { maximumSignificantDigits: 3 });
const COMPACT = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });
const CLOCK = new Intl.DateTimeFormat('en', { timeStyle: 'medium', hourCycle: 'h23' });
const DAY = new Intl.DateTimeFormat('en', { month: 'short', day: 'numeric' });
const LIST = new Intl.ListFormat('en-GB');

/** @param {number} value */
export const whole = (value) => WHOLE.format(value);

/** @param {number} value */
export const compact = (value) => COMPACT.format(value);

/**
 * @param {number} count
 * @param {string} one
 * @param {string} many
 */
export const plural = (count, one, many = `${one}s`) => `${whole(count)} ${count === 1 ? one : many}`;

/** @param {number[]} ids */
export const nodes = (ids) => `${ids.length === 1 ? 'node' : 'nodes'} ${LIST.format(ids.map(String))}`;

/** @param {number} value */
export function bytes(value) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  const power = Math.min(Math.floor(Math.log2(Math.max(value, 1)) / 10), units.length - 1);
  return `${ROUNDED.format(value / 1024 ** power)} ${units[power]}`;
}

/** @param {number} seconds */
export function latency(seconds) {
  if (seconds === 0) return '0';
  if (seconds < 0.001) return `${ROUNDED.format(seconds * 1e6)} µs`;
  return seconds < 1 ? `${ROUNDED.format(seconds * 1e3)} ms` : `${ROUNDED.format(seconds)} s`;
}

/** @param {number} seconds */
export function duration(seconds) {
  const total = Math.max(0, Math.floor(seconds));
  const [days, hours, minutes] = [total / 86_400, (total / 3600) % 24, (total / 60) % 60].map(Math.floor);
  if (days > 0) return `${days} d ${hours} h`;
  if (hours > 0) return `${hours} h ${minutes} min`;
  return minutes > 0 ? `${minutes} min` : `${total} s`;
}

/** @param {number} ms Unix milliseconds. */
export const clock = (ms) => CLOCK.format(ms);

/** @param {number} ms Unix milliseconds. */
export const day = (ms) => DAY.format(ms);

/** @param {number} ms Unix milliseconds. */
export const moment = (ms) => `${day(ms)}, ${clock(ms)}`;

/** @param {string} text */
export const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);
