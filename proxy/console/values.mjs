// One page of a value, for each type.

import { RequestError } from './api.mjs';
import { chunks, escaped, formatReply, integerOf, read, readAll, unescaped } from './commands.mjs';
import { h } from './dom.mjs';
import { copyButton } from './editing.mjs';
import { indented } from './json.mjs';
import { code } from './panel.mjs';
import { empty, table } from './widgets.mjs';

const PAGE_ELEMENTS = 100;
const PAGE_BYTES = 16_384;

/**
 * @typedef {{content: Child, next: string | null}} Page
 * @typedef {(database: number, key: string, cursor: string, count: number, edit: Editor) => Promise<Page>} Loader
 * @typedef {(key: string, row: string[], text: string) => Command} Setter Replaces the last cell of a row.
 */

/**
 * @param {string[]} labels
 * @param {Reply[][]} rows
 * @param {(row: Reply[]) => Child} tools
 */
function elements(labels, rows, tools = () => null) {
  /** @param {Reply} reply */
  const cell = (reply) => code(typeof reply === 'string' ? reply : String(integerOf(reply) ?? formatReply(reply)));
  /** @param {Reply[]} row */
  const cells = (row) => row.map((reply, index) => [cell(reply), index === row.length - 1 && tools(row)]);
  return table(labels.map((label) => ({ label })), rows.map((row, key) => ({ key, cells: cells(row) })));
}

/** @type {(edit: Editor, key: string, set?: Setter) => (row: Reply[]) => Child} */
const editLast = (edit, key, set) => (row) =>
  set && row.every((cell) => typeof cell === 'string') && edit(row[row.length - 1], (text) => set(key, row, text));

/**
 * Indents escaped text, and keeps its escapes. Returns null unless it is a JSON object or array.
 * @param {string} text
 */
function formatted(text) {
  // Escaped bytes pass as plain text behind a marker. The node escapes the marker itself, so it cannot occur otherwise.
  const plain = indented(unescaped(text.replace(/\\\\|\\x/g, (escape) => (escape === '\\x' ? '\uffff' : escape))));
  return plain && escaped(plain).replaceAll('\uffff', '\\x');
}

/** @type {(command: string, labels: string[], set?: Setter) => Loader} */
const scanned = (command, labels, set) => async (database, key, cursor, count, edit) => {
  const [next, items] = await read(database, command, key, cursor || 0, 'COUNT', count);
  return { content: elements(labels, chunks(items, labels.length), editLast(edit, key, set)), next: next === '0' ? null : next };
};

/**
 * The cursor after a page, or null at the end.
 * @type {(end: number, length: Reply) => string | null}
 */
const offset = (end, length) => (end < (integerOf(length) ?? 0) ? String(end) : null);

/** @type {(size: string, range: string, labels: string[], set: Setter, ...options: string[]) => Loader} */
const indexed = (size, range, labels, set, ...options) => async (database, key, cursor, count, edit) => {
  const start = Number(cursor);
  const items = await read(database, range, key, start, start + count - 1, ...options);
  const rows = chunks(items, labels.length - 1).map((row, index) => [String(start + index), ...row]);
  return { content: elements(labels, rows, editLast(edit, key, set)), next: offset(start + count, await read(database, size, key)) };
};

/** @type {Loader} */
async function string(database, key, cursor, _count, edit) {
  const end = Number(cursor) + PAGE_BYTES;
  const text = await read(database, 'GETRANGE', key, Number(cursor), end - 1);
  const next = offset(end, await read(database, 'STRLEN', key));
  if (cursor || next) return { content: code(text, Infinity), next };
  const asJson = formatted(text);
  const tools = h('div.buttons', {}, asJson && copyButton(async () => unescaped(asJson)), edit(text, (value) => ['SET', key, value, 'KEEPTTL']));
  return { content: [asJson ? h('pre', {}, code(asJson, Infinity)) : code(text, Infinity), tools], next };
}

/** @type {Loader} */
async function stream(database, key, cursor, count) {
  /** @type {[string, string[]][]} */
  const entries = await read(database, 'XRANGE', key, cursor || '-', '+', 'COUNT', count + 1);
  const rows = entries.slice(0, count).flatMap(([id, fields]) => chunks(fields, 2).map((pair) => [id, ...pair]));
  return { content: elements(['Id', 'Field', 'Value'], rows), next: entries[count]?.[0] ?? null };
}

/** @type {Loader} */
async function vectorset(database, key, cursor, count) {
  /** @type {string[]} */
  const found = await read(database, 'VRANGE', key, cursor || '-', '+', count + 1);
  const names = found.slice(0, count);
  const details = await readAll(database, names.flatMap((name) => [['VEMB', key, name], ['VGETATTR', key, name]]));
  const rows = chunks(details, 2).map(([vector, attributes], index) =>
    [names[index], Array.isArray(vector) ? vector.map((part) => Number(Number(part).toPrecision(4))).join(' ') : vector, attributes ?? '']);
  return { content: elements(['Element', 'Vector', 'Attributes'], rows), next: found.length > count ? `[${found[count]}` : null };
}

/**
 * A document is paged by its top-level members.
 * @type {Loader}
 */
async function json(database, key, cursor, count, edit) {
  const [type, start] = [await read(database, 'JSON.TYPE', key), Number(cursor)];
  let [paths, length] = [['$'], 1];
  if (type === 'object') {
    /** @type {string[]} */
    const names = await read(database, 'JSON.OBJKEYS', key);
    [paths, length] = [names.slice(start, start + count).map((name) => escaped(`$[${JSON.stringify(unescaped(name))}]`)), names.length];
  } else if (type === 'array') {
    length = integerOf(await read(database, 'JSON.ARRLEN', key)) ?? 0;
    paths = Array.from({ length: Math.min(count, length - start) }, (_, index) => `$[${start + index}]`);
  }
  const matches = await readAll(database, paths.map((path) => ['JSON.GET', key, path]));
  const rows = matches.map((match, index) => [paths[index], typeof match === 'string' ? formatted(match.slice(1, -1)) ?? match.slice(1, -1) : match]);
  const copy = copyButton(async () => unescaped(await read(database, 'JSON.GET', key, 'INDENT', '  ', 'NEWLINE', '\\n', 'SPACE', ' ')));
  const tools = editLast(edit, key, (key, [path], value) => ['JSON.SET', key, path, value]);
  return { content: [h('div.buttons', {}, copy), elements(['Path', 'Value'], rows, tools)], next: start + count < length ? String(start + count) : null };
}

/** @type {Loader} */
async function bloom(database, key) {
  return { content: elements(['Property', 'Value'], chunks(await read(database, 'BF.INFO', key), 2)), next: null };
}

/**
 * By the reply to TYPE.
 * @type {Record<string, Loader>}
 */
const LOADERS = {
  string,
  list: indexed('LLEN', 'LRANGE', ['Index', 'Element'], (key, [index], value) => ['LSET', key, index, value]),
  hash: scanned('HSCAN', ['Field', 'Value'], (key, [field], value) => ['HSETEX', key, 'KEEPTTL', 'FIELDS', 1, field, value]),
  set: scanned('SSCAN', ['Member']),
  zset: indexed('ZCARD', 'ZRANGE', ['Rank', 'Member', 'Score'], (key, [, member], score) => ['ZADD', key, score, member], 'WITHSCORES'),
  stream,
  vectorset,
  'ReJSON-RL': json,
  'MBbloom--': bloom,
  bloomfltr: bloom,
  none: async () => ({ content: empty('No such key', 'It has expired or was deleted.'), next: null }),
};

/**
 * Loads a page, with fewer elements if they exceed the node's limit for a reply.
 * @param {number} database
 * @param {string} key
 * @param {string} cursor
 * @param {Editor} edit
 * @returns {Promise<Page>}
 */
export async function loadValue(database, key, cursor, edit) {
  const load = LOADERS[await read(database, 'TYPE', key)];
  for (let count = PAGE_ELEMENTS; ; count /= 10) {
    try {
      return await load(database, key, cursor, count, edit);
    } catch (error) {
      if (count === 1 || !(error instanceof RequestError && error.status === 422)) throw error;
    }
  }
}
