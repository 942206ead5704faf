// The key browser.

import { openDialog } from './actions.mjs';
import { change, chunks, errorOf, exactName, glob, integerOf, read, readAll } from './commands.mjs';
import { h } from './dom.mjs';
import { editor, expiryButton } from './editing.mjs';
import { bytes, duration } from './format.mjs';
import { button, code, databaseInput, input, paginate, toolbar } from './panel.mjs';
import { rankingCards } from './ranking.mjs';
import { loadValue } from './values.mjs';
import { card, empty, table } from './widgets.mjs';

const PAGE_KEYS = 50;
/** The keys that one SCAN examines while few match. */
const MAX_SCAN_COUNT = 10_000;
/** How long a search runs before it shows what it has. */
const SEARCH_MS = 500;
const COLUMNS = [{ label: 'Key' }, { label: 'Type' }, { label: 'Size', style: 'number' }, { label: 'Expires in', style: 'number' }];

/**
 * @param {number} database
 * @param {string} pattern
 * @param {string} cursor
 */
async function search(database, pattern, cursor) {
  /** @type {string[]} */
  const keys = [];
  const deadline = performance.now() + SEARCH_MS;
  for (let count = PAGE_KEYS; ; count = Math.min(2 * count, MAX_SCAN_COUNT)) {
    const [next, found] = await read(database, 'SCAN', cursor || 0, 'MATCH', pattern, 'COUNT', count);
    keys.push(...found);
    cursor = next;
    if (next === '0' || keys.length >= PAGE_KEYS || performance.now() > deadline) return { keys: keys.sort(), next: next === '0' ? null : cursor };
  }
}

/** @type {(database: number, key: string) => Promise<{keys: string[], next: null}>} */
const lookUp = async (database, key) => ({ keys: await read(database, 'TYPE', key) === 'none' ? [] : [key], next: null });

/**
 * @param {number} database
 * @param {string[]} keys
 * @param {KeyLink} link
 */
async function describe(database, keys, link) {
  const replies = await readAll(database, keys.flatMap((key) => [['TYPE', key], ['MEMORY', 'USAGE', key], ['PTTL', key]]));
  const rows = chunks(replies, 3).map(([type, usage, ttl], index) => {
    const [size, ms] = [integerOf(usage), integerOf(ttl) ?? -1];
    const cells = [link(database, keys[index]), errorOf(type) ? 'Unknown' : String(type), size !== null && bytes(size), ms >= 0 && duration(ms / 1000)];
    return { key: index, cells };
  });
  return table(COLUMNS, rows);
}

export function keyBrowser() {
  const [database, pattern, list] = [databaseInput(), input({ placeholder: '*' }), h('div')];
  const unselected = () => card('Value', {}, empty('No key selected', 'Choose a key to see its value.'));
  const detail = h('div', {}, unselected());

  /** @type {(number: number, key: string) => void} */
  const remove = (number, key) => openDialog({
    title: 'Delete this key?',
    content: [h('p', {}, code(key)), h('p', {}, `It is in database ${number}. This cannot be undone.`)],
    verb: 'Delete key',
    isDangerous: true,
    run: async () => {
      await change(number, 'DEL', key);
      detail.replaceChildren(unselected());
      refresh();
      return 'The key was deleted.';
    },
  });

  /** @type {(number: number, key: string) => void} */
  function show(number, key) {
    const [value, tools] = [h('div'), h('div.buttons', {}, expiryButton(number, key, refresh), button('Delete', () => remove(number, key)))];
    detail.replaceChildren(card('Value', { tools }, h('div.stack', {}, h('p', {}, code(key)), value)));
    detail.scrollIntoView({ block: 'nearest' });
    paginate(value, async (cursor) => loadValue(number, key, cursor, await editor(number, key, () => show(number, key))));
  }

  /** @type {KeyLink} */
  const link = (number, key) => button(code(key, 200), () => show(number, key), 'button.link');

  const selection = () => ({ database: Number(database.value), pattern: glob(pattern.value) || '*' });

  function refresh() {
    const name = exactName(pattern.value);
    const { database, pattern: match } = selection();
    paginate(list, async (cursor) => {
      const { keys, next } = await (name === null ? search(database, match, cursor) : lookUp(database, name));
      if (name !== null && keys.length > 0) show(database, name);
      if (keys.length > 0) return { content: await describe(database, keys, link), next };
      if (next) return { content: empty('No match yet', 'Next searches further.'), next };
      return { content: empty(cursor ? 'No more keys' : 'No keys', 'The search is complete.'), next };
    });
  }

  refresh();
  const form = toolbar({ Database: database, Pattern: pattern }, 'Search', refresh);
  return [h('div.grid', {}, card('Browse', {}, form, list), detail, rankingCards(selection, link))];
}
