// The largest and the hottest keys, found by a scan as in `redis-cli --memkeys` and `--hotkeys`.

import { errorOf, integerOf, read, readAll } from './commands.mjs';
import { h } from './dom.mjs';
import { bytes, plural, whole } from './format.mjs';
import { button, fill } from './panel.mjs';
import { card, table } from './widgets.mjs';

const TOP = 20;
const SCAN_COUNT = 1000;
const NO_LFU = 'accesses are counted only while maxmemory-policy is allkeys-lfu or volatile-lfu. ' +
  'These policies evict keys if maxmemory is set';

const RANKINGS = [
  { title: 'Largest keys', label: 'Size', command: ['MEMORY', 'USAGE'], format: bytes },
  { title: 'Hottest keys', label: 'Frequency', command: ['OBJECT', 'FREQ'], format: whole },
];

/**
 * Measures keys. Those that have vanished, or that the user may not read, are left out.
 * @param {number} database
 * @param {string[]} command
 * @param {string[]} keys
 */
async function measure(database, command, keys) {
  const replies = await readAll(database, keys.map((key) => [...command, key]));
  const error = replies.map(errorOf).find((error) => error && !/access a key|too long/.test(error));
  if (error) throw new Error(error.includes('LFU') ? NO_LFU : error);
  return replies.map(integerOf).flatMap((value, index) => (value === null ? [] : [{ key: keys[index], value }]));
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
    /** @type {{key: string, value: number}[]} */
    let top = [];
    let [cursor, total] = ['0', 0];
    do {
      const [next, keys] = await read(database, 'SCAN', cursor, 'MATCH', pattern, 'COUNT', SCAN_COUNT);
      const measured = await measure(database, command, keys);
      top = [...top, ...measured].sort((a, b) => b.value - a.value).slice(0, TOP);
      [cursor, total] = [next, total + measured.length];
      progress.textContent = `${plural(total, 'key')} measured${cursor === '0' ? '. The scan is complete' : ' so far'}.`;
    } while (cursor !== '0' && !mustStop && result.isConnected);
    const rows = top.map(({ key, value }, index) => ({ key: index, cells: [link(database, key), format(value)] }));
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
