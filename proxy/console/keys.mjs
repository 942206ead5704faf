// The key browser.

import { checked, chunks, errorOf, integerOf, read, readAll } from './commands.mjs';
import { h } from './dom.mjs';
import { keyButtons, revisionOf } from './editing.mjs';
import { bytes, duration } from './format.mjs';
import { beginning, button, code, databaseInput, input, paginate, toolbar } from './panel.mjs';
import { SAMPLES, rankingCards } from './ranking.mjs';
import { glob, hasWildcard, namesOf } from './text.mjs';
import { loadValue } from './values.mjs';
import { card, empty, table } from './widgets.mjs';

const PAGE_KEYS = 50;
/** The keys that one SCAN examines while few match. */
const MAX_SCAN_COUNT = 10_000;
/** How long a search runs before it shows what it has. */
const SEARCH_MS = 500;
/** The characters shown of a key in a list. */
const NAME_LENGTH = 200;
const COLUMNS = [{ label: 'Key' }, { label: 'Type' }, { label: 'Estimated size', style: 'number' }, { label: 'Expires in', style: 'number' }];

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

/**
 * The keys whose name is the typed text.
 * @param {number} database
 * @param {string} typed
 */
async function lookUp(database, typed) {
  const names = typed ? namesOf(typed) : [];
  const types = await readAll(database, names.map((name) => ['TYPE', name]));
  // A user may be allowed the keys that match a pattern, and not the pattern as a name.
  if (typed && !hasWildcard(typed)) checked(types);
  return names.filter((_, index) => types[index] !== 'none' && !errorOf(types[index]));
}

/**
 * @param {number} database
 * @param {string[]} keys
 * @param {KeyLink} link
 */
async function describe(database, keys, link) {
  const replies = await readAll(database, keys.flatMap((key) => [['TYPE', key], ['MEMORY', 'USAGE', key, 'SAMPLES', SAMPLES], ['PTTL', key]]));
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
  const detail = h('div');
  /** Loads the current page of the list again. */
  let relist = async () => {};
  /** Counts the searches and the opened keys, so that a late search opens no key. */
  let choices = 0;

  /** @type {(number: number, key: string) => Promise<void>} */
  function show(number, key) {
    const [value, tools] = [h('div'), h('div.buttons')];
    choices += 1;
    detail.replaceChildren(card('Value', { note: `Database ${number}`, tools }, h('div.stack', {}, h('p', {}, code(key)), value)));
    detail.scrollIntoView({ block: 'nearest' });
    return paginate(value, async (cursor, reloadValue) => {
      const revision = await revisionOf(number, key).catch(() => null);
      const shown = { database: number, key, revision, reload: async () => value.isConnected && Promise.all([reloadValue(), relist()]) };
      tools.replaceChildren(...await keyButtons(shown));
      return loadValue(shown, cursor);
    });
  }

  /** @type {KeyLink} */
  const link = (number, key) =>
    button(code(key.length > NAME_LENGTH ? `${beginning(key, NAME_LENGTH)}…` : key), () => show(number, key), 'button.link');

  const selection = () => ({ database: Number(database.value), pattern: glob(pattern.value) || '*' });

  function refresh() {
    const [typed, { database, pattern: match }, choice] = [pattern.value, selection(), ++choices];
    detail.replaceChildren(unselected());
    paginate(list, async (cursor, reload) => {
      relist = reload;
      const named = await lookUp(database, typed);
      if (named.length > 0 && choice === choices) show(database, named[0]);
      const { keys: matches, next } = !typed || hasWildcard(typed) ? await search(database, match, cursor) : { keys: [], next: null };
      const keys = [...cursor ? [] : named, ...matches.filter((key) => !named.includes(key))];
      if (keys.length > 0) return { content: await describe(database, keys, link), next };
      if (next) return { content: empty('No match yet', 'Next searches further.'), next };
      return { content: empty(cursor ? 'No more keys' : 'No keys', 'The search is complete.'), next };
    });
  }

  refresh();
  database.oninput = () => database.validity.valid && refresh();
  const form = toolbar({ Database: database, Pattern: pattern }, 'Search', refresh);
  return [h('div.grid', {}, card('Browse', {}, form, list), detail, rankingCards(selection, link))];
}
