// Runs commands on the node. Arguments and replies are escaped text, as redis-cli reads it in double quotes.

import { request } from './api.mjs';

/** The size of the commands in one request. The node accepts bodies of 64 KiB. */
const BATCH_BYTES = 60_000;

/** @param {Command} command */
export const line = (command) => command.map((word) => `"${String(word).replaceAll('"', '\\"')}"`).join(' ');

/**
 * Plain text as an argument.
 * @param {string} text
 */
export const escaped = (text) => text.replaceAll('\\', '\\\\');

/**
 * The plain text of a reply that is valid UTF-8.
 * @param {string} text
 */
export function unescaped(text) {
  return text.replace(/(?:\\x[0-9a-f]{2})+|\\[\\nrt]/g, (escape) =>
    escape[1] === 'x' ? decodeURIComponent(escape.replaceAll('\\x', '%')) : JSON.parse(`"${escape}"`));
}

/**
 * Restores the line breaks of a report, such as that of INFO. Other escapes stay.
 * @param {string} text
 */
export const withLineBreaks = (text) => text.replace(/\\\\|(\\r)?\\n/g, (escape) => (escape === '\\\\' ? escape : '\n'));

/**
 * A typed glob pattern as an argument. It may hold the escapes of displayed keys; other backslashes belong to the glob.
 * @param {string} pattern
 */
export const glob = (pattern) => pattern.replace(/\\(x[0-9a-f]{2}|[nrt])|\\.?/g, (escape, known) => (known ? escape : escaped(escape)));

/**
 * The only key that a typed pattern can match, as an argument; null if it has a wildcard.
 * @param {string} pattern
 */
export function exactName(pattern) {
  if (!/^(\\.|[^\\*?[])+$/.test(pattern)) return null;
  return pattern.replace(/\\(?:x[0-9a-f]{2}|[\\nrt]|(.))/g, (escape, literal) => literal ?? escape);
}

/**
 * @param {number} database
 * @param {string[]} commands Lines with the quoting of redis-cli.
 * @param {boolean} confirmed
 * @returns {Promise<Reply[]>}
 */
export async function send(database, commands, confirmed = false) {
  return (await request('POST', '/ui/commands', { body: { database, commands, confirmed } })).replies;
}

/**
 * Runs reads in as few requests as their size allows. Errors are returned as replies.
 * @param {number} database
 * @param {Command[]} commands
 * @returns {Promise<Reply[]>}
 */
export async function readAll(database, commands) {
  if (commands.length === 0) return [];
  const lines = commands.map(line);
  if (new TextEncoder().encode(JSON.stringify(lines)).length <= BATCH_BYTES) return send(database, lines);
  if (commands.length === 1) return [{ error: 'the key is too long for the console' }];
  const half = commands.length >> 1;
  return [...await readAll(database, commands.slice(0, half)), ...await readAll(database, commands.slice(half))];
}

/** @param {Reply} reply */
export const errorOf = (reply) => (reply instanceof Object && 'error' in reply ? reply.error : null);

/** @param {Reply} reply */
export const integerOf = (reply) => (reply instanceof Object && 'integer' in reply ? Number(reply.integer) : null);

/**
 * @param {Reply[]} replies
 * @returns {any} The first reply, unless it is an error.
 */
function checked([reply]) {
  const error = errorOf(reply);
  if (error !== null) throw new Error(error);
  return reply;
}

/** @type {(database: number, ...command: Command) => Promise<any>} */
export const read = (database, ...command) => readAll(database, [command]).then(checked);

/**
 * Runs a command that the user has confirmed.
 * @type {(database: number, ...command: Command) => Promise<any>}
 */
export const change = (database, ...command) => send(database, [line(command)], true).then(checked);

/**
 * @template T
 * @param {T[]} items
 * @param {number} size
 */
export const chunks = (items, size) => Array.from({ length: items.length / size }, (_, index) => items.slice(index * size, (index + 1) * size));

/**
 * A reply in the layout of redis-cli.
 * @param {Reply} reply
 * @returns {string}
 */
export function formatReply(reply) {
  if (reply === null) return '(nil)';
  if (typeof reply === 'string') return line([reply]);
  if (!Array.isArray(reply)) return 'error' in reply ? `(error) ${reply.error}` : `(integer) ${reply.integer}`;
  const width = `${reply.length}) `.length;
  const items = reply.map((item, index) => `${index + 1}) `.padStart(width) + formatReply(item).replaceAll('\n', `\n${' '.repeat(width)}`));
  return items.join('\n') || '(empty array)';
}
