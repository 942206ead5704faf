// Runs commands on the node. Arguments and replies are escaped text.

import { request, uncertain } from './api.mjs';

/** The size of the commands in one request. The node accepts bodies of 64 KiB. */
const BATCH_BYTES = 60_000;
const NOT_COMMITTED = 'TIMEOUT not committed yet';

/** @param {Command} command */
export const line = (command) => command.map((word) => `"${String(word).replaceAll('"', '\\"')}"`).join(' ');

/** @param {Command[]} commands */
export const fits = (commands) => new TextEncoder().encode(JSON.stringify(commands.map(line))).length <= BATCH_BYTES;

/**
 * @param {{commands: string[], database?: number, confirmed?: boolean, dry_run?: boolean, run_id?: string}} body
 * @returns {Promise<{replies: any[], run_id: string}>}
 */
export async function post(body) {
  // The browser resends a request whose connection breaks. By its id, the node runs it only once.
  const id = body.confirmed ? Math.floor(Math.random() * Number.MAX_SAFE_INTEGER) : undefined;
  const answer = await request('POST', '/ui/commands', { body: { ...body, id }, isChange: body.confirmed === true });
  if (body.confirmed && answer.replies.map(errorOf).includes(NOT_COMMITTED)) throw uncertain(NOT_COMMITTED);
  return answer;
}

/**
 * @param {number} database
 * @param {string[]} commands Lines with the quoting of redis-cli.
 * @param {boolean} confirmed
 * @returns {Promise<Reply[]>}
 */
export const send = async (database, commands, confirmed = false) => (await post({ database, commands, confirmed })).replies;

/**
 * Whether the user may run all of these commands.
 * @param {number} database
 * @param {Command[]} commands
 */
export const permits = async (database, commands) =>
  fits(commands) && (await post({ database, commands: commands.map(line), dry_run: true })).replies.every(Boolean);

/**
 * Runs reads in as few requests as their size allows. Errors are returned as replies.
 * @param {number} database
 * @param {Command[]} commands
 * @returns {Promise<Reply[]>}
 */
export async function readAll(database, commands) {
  if (commands.length === 0) return [];
  if (fits(commands)) return send(database, commands.map(line));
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
export function checked([reply]) {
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
