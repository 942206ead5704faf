// The largest and the hottest keys, found by a scan as in `redis-cli --memkeys` and `--hotkeys`.

import { errorOf, integerOf, read, readAll } from './commands.mjs';
import { h } from './dom.mjs';
import { bytes, plural, whole } from './format.mjs';
import { button, fill } from './panel.mjs';
import { card, table } from './widgets.mjs';

const TOP = 20;
const SCAN_COUNT = 250;
/** The elements from which the size of a collection is estimated. */
export const SAMPLES = 1000;
const NO_LFU = 'accesses are counted only while maxmemory-policy is allkeys-lfu or volatile-lfu. ' +
  'These policies evict keys if maxmemory is set';

/** @typedef {(key: string, samples: number) => Command} Measure With 0 samples, it reads all elements. */
/** @typedef {{key: string, value: number, isEstimate: boolean}} Measured */

/** @type {{title: string, label: string, command: Measure, format: (value: number) => string}[]} */
const RANKINGS = [
  { title: 'Largest keys', label: 'Size', command: (key, samples) => ['MEMORY', 'USAGE', key, 'SAMPLES', samples], format: bytes },
  { title: 'Hottest keys', label: 'Frequency', command: (key) => ['OBJECT', 'FREQ', key], format: whole },
];

/**
 * Measures keys. Those that have vanished, or that the user may not read, are left out. Those that exceed the limits of
 * one command are estimated.
 * @param {number} database
 * @param {Measure} command
 * @param {string[]} keys
 * @param {number} samples
 * @returns {Promise<Measured[]>}
 */
async function measure(database, command, keys, samples = 0) {
  const replies = await readAll(database, keys.map((key) => command(key, samples)));
  const errors = replies.map(errorOf).map((error) => (error && !/access a key|too long for the console/.test(error) ? error : null));
  const error = errors.find(Boolean);
  if (error && samples > 0) throw new Error(error.includes('LFU') ? NO_LFU : error);
  const measured = replies.map(integerOf).flatMap((value, index) => (value === null ? [] : [{ key: keys[index], value, isEstimate: samples > 0 }]));
  return error ? [...measured, ...await measure(database, command, keys.filter((_, index) => errors[index]), SAMPLES)] : measured;
}

/**
 * @param {() => {database: number, pattern: string}} selection
 * @param {KeyLink} link
 */
export const rankingCards = (selection, link) => RANKINGS.map(({ title, label, command, format }) => {
  const [result, progress] = [h('div'), h('p.muted', { role: 'status' })];
  let [isRunning, mustStop] = [false, false];

  async function scan() {
    const { database, pattern } = selection();
    /** @type {Measured[]} */
    let top = [];
    let [cursor, total] = ['0', 0];
    do {
      const [next, keys] = await read(database, 'SCAN', cursor, 'MATCH', pattern, 'COUNT', SCAN_COUNT);
      const measured = await measure(database, command, keys);
      top = [...top, ...measured].sort((a, b) => b.value - a.value).slice(0, TOP);
      [cursor, total] = [next, total + measured.length];
      progress.textContent = `Database ${database}: ${plural(total, 'key')} measured${cursor === '0' ? '. The scan is complete' : ' so far'}.`;
    } while (cursor !== '0' && !mustStop && result.isConnected);
    const rows = top.map(({ key, value, isEstimate }, index) => ({ key: index, cells: [link(database, key), [isEstimate && 'about ', format(value)]] }));
    return table([{ label: 'Key' }, { label, style: 'number' }], rows);
  }

  const toggle = button('Scan', async () => {
    mustStop = isRunning;
    if (isRunning) return;
    [isRunning, toggle.textContent, progress.textContent] = [true, 'Stop', ''];
    await fill(result, scan());
    [isRunning, toggle.textContent] = [false, 'Scan'];
  });
  return card(title, { note: 'Among the keys that match the pattern.', tools: toggle }, progress, result);
});
