// One page of a value, for each type.

import { RequestError } from './api.mjs';
import { chunks, formatReply, integerOf, read, readAll } from './commands.mjs';
import { h } from './dom.mjs';
import { copyButton, editor } from './editing.mjs';
import { indented } from './json.mjs';
import { code, value } from './panel.mjs';
import { asText, escaped, unescaped, withoutPartial } from './text.mjs';
import { empty, table } from './widgets.mjs';

const PAGE_ELEMENTS = 100;
const PAGE_BYTES = 16_384;

/**
 * @typedef {{content: Child, next: string | null}} Page
 * @typedef {(shown: ShownKey, cursor: string, count: number) => Promise<Page>} Loader
 */

/** @type {Record<string, Editable>} */
const EDITABLE = {
  string: { get: (database, key) => read(database, 'GET', key), set: (key, _, text) => ['SET', key, text, 'KEEPTTL'] },
  list: { get: (database, key, [index]) => read(database, 'LINDEX', key, index), set: (key, [index], text) => ['LSET', key, index, text] },
  hash: {
    get: (database, key, [field]) => read(database, 'HGET', key, field),
    set: (key, [field], text) => ['HSETEX', key, 'KEEPTTL', 'FIELDS', 1, field, text],
  },
  zset: { get: (database, key, [, member]) => read(database, 'ZSCORE', key, member), set: (key, [, member], score) => ['ZADD', key, score, member] },
  json: {
    get: async (database, key, [path]) => (await read(database, 'JSON.GET', key, path))?.slice(1, -1) || null,
    set: (key, [path], text) => ['JSON.SET', key, path, text],
    isJson: true,
  },
};

/**
 * @param {ShownKey} shown
 * @param {string[]} labels
 * @param {Reply[][]} rows
 * @param {Editable} [editable] How to edit the last cell of a row.
 */
async function elements(shown, labels, rows, editable) {
  const edit = editable && await editor(shown, editable);
  /** @type {(reply: Reply, isLast: boolean) => Child} */
  const cell = (reply, isLast) => {
    if (typeof reply !== 'string') return code(String(integerOf(reply) ?? formatReply(reply)));
    return isLast && editable?.isJson ? code(indented(unescaped(reply)) ?? unescaped(reply)) : value(reply);
  };
  /** @param {Reply[]} row */
  const cells = (row) => row.map((reply, index) =>
    (index < row.length - 1 ? cell(reply, false) : [cell(reply, true), row.every((one) => typeof one === 'string') && edit?.(row)]));
  return table(labels.map((label) => ({ label })), rows.map((row, key) => ({ key, cells: cells(row) })));
}

/** @type {(command: string, labels: string[], editable?: Editable) => Loader} */
const scanned = (command, labels, editable) => async (shown, cursor, count) => {
  const [next, items] = await read(shown.database, command, shown.key, cursor || 0, 'COUNT', count);
  return { content: await elements(shown, labels, chunks(items, labels.length), editable), next: next === '0' ? null : next };
};

/**
 * The cursor after a page, or null at the end.
 * @type {(end: number, length: Reply) => string | null}
 */
const offset = (end, length) => (end < (integerOf(length) ?? 0) ? String(end) : null);

/** @type {(size: string, range: string, labels: string[], editable: Editable, ...options: string[]) => Loader} */
const indexed = (size, range, labels, editable, ...options) => async (shown, cursor, count) => {
  const [{ database, key }, start] = [shown, Number(cursor)];
  const items = await read(database, range, key, start, start + count - 1, ...options);
  const rows = chunks(items, labels.length - 1).map((row, index) => [String(start + index), ...row]);
  return { content: await elements(shown, labels, rows, editable), next: offset(start + count, await read(database, size, key)) };
};

/** @type {Loader} */
async function string(shown, cursor) {
  const [{ database, key }, end] = [shown, Number(cursor) + PAGE_BYTES];
  const page = await read(database, 'GETRANGE', key, Number(cursor), end - 1);
  const isLast = offset(end, await read(database, 'STRLEN', key)) === null;
  const [{ text, cut }, isWhole] = [isLast ? { text: page, cut: 0 } : withoutPartial(page), isLast && !cursor];
  const [asJson, edit] = [isWhole && indented(asText(text) ?? ''), await editor(shown, EDITABLE.string)];
  const tools = h('div.buttons', {}, asJson && copyButton(async () => asJson), edit([isWhole ? text : null]));
  return { content: [asJson ? h('pre', {}, code(asJson, Infinity)) : value(text, Infinity), tools], next: isLast ? null : String(end - cut) };
}

/** @type {Loader} */
async function stream(shown, cursor, count) {
  /** @type {[string, string[]][]} */
  const entries = await read(shown.database, 'XRANGE', shown.key, cursor || '-', '+', 'COUNT', count + 1);
  const rows = entries.slice(0, count).flatMap(([id, fields]) => chunks(fields, 2).map((pair) => [id, ...pair]));
  return { content: await elements(shown, ['Id', 'Field', 'Value'], rows), next: entries[count]?.[0] ?? null };
}

/** @type {Loader} */
async function vectorset(shown, cursor, count) {
  const { database, key } = shown;
  /** @type {string[]} */
  const found = await read(database, 'VRANGE', key, cursor || '-', '+', count + 1);
  const names = found.slice(0, count);
  const details = await readAll(database, names.flatMap((name) => [['VEMB', key, name], ['VGETATTR', key, name]]));
  const rows = chunks(details, 2).map(([vector, attributes], index) =>
    [names[index], Array.isArray(vector) ? vector.map((part) => Number(Number(part).toPrecision(4))).join(' ') : vector, attributes ?? '']);
  return { content: await elements(shown, ['Element', 'Vector', 'Attributes'], rows), next: found.length > count ? `[${found[count]}` : null };
}

/**
 * A document is paged by its top-level members.
 * @type {Loader}
 */
async function json(shown, cursor, count) {
  const { database, key } = shown;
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
  const rows = matches.map((match, index) => [paths[index], typeof match === 'string' ? match.slice(1, -1) : match]);
  const copy = copyButton(async () => unescaped(await read(database, 'JSON.GET', key, 'INDENT', '  ', 'NEWLINE', '\\n', 'SPACE', ' ')));
  const content = [h('div.buttons', {}, copy), await elements(shown, ['Path', 'Value'], rows, EDITABLE.json)];
  return { content, next: start + count < length ? String(start + count) : null };
}

/** @type {Loader} */
async function bloom(shown) {
  return { content: await elements(shown, ['Property', 'Value'], chunks(await read(shown.database, 'BF.INFO', shown.key), 2)), next: null };
}

/**
 * By the reply to TYPE.
 * @type {Record<string, Loader>}
 */
const LOADERS = {
  string,
  list: indexed('LLEN', 'LRANGE', ['Index', 'Element'], EDITABLE.list),
  hash: scanned('HSCAN', ['Field', 'Value'], EDITABLE.hash),
  set: scanned('SSCAN', ['Member']),
  zset: indexed('ZCARD', 'ZRANGE', ['Rank', 'Member', 'Score'], EDITABLE.zset, 'WITHSCORES'),
  stream,
  vectorset,
  'ReJSON-RL': json,
  'MBbloom--': bloom,
  bloomfltr: bloom,
  none: async () => ({ content: empty('No such key', 'It has expired or was deleted.'), next: null }),
};

/**
 * Loads a page, with fewer elements if they exceed the node's limit for a reply.
 * @param {ShownKey} shown
 * @param {string} cursor
 * @returns {Promise<Page>}
 */
export async function loadValue(shown, cursor) {
  const load = LOADERS[await read(shown.database, 'TYPE', shown.key)];
  for (let count = PAGE_ELEMENTS; ; count /= 10) {
    try {
      return await load(shown, cursor, count);
    } catch (error) {
      if (count === 1 || !(error instanceof RequestError && error.status === 422)) throw error;
    }
  }
}
