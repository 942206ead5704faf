// The command prompt. The node decides which commands need confirmation.

import { RequestError } from './api.mjs';
import { formatReply, send } from './commands.mjs';
import { openDialog } from './dialog.mjs';
import { h } from './dom.mjs';
import { code, databaseInput, fill, toolbar } from './panel.mjs';
import { withLineBreaks } from './text.mjs';
import { card } from './widgets.mjs';

/** The commands that stay on the page. */
const KEPT = 50;
/** The characters shown of a reply. */
const SHOWN = 100_000;
/** Commands whose reply is a report in lines. */
const REPORT = /^(info|client\s+(list|info)|cluster\s+(info|nodes)|\w+\s+doctor)\b/i;

/**
 * @param {string} command
 * @param {Reply} reply
 */
function output(command, reply) {
  const isReport = typeof reply === 'string' && REPORT.test(command);
  return h('pre', {}, code(isReport ? withLineBreaks(reply) : formatReply(reply), SHOWN));
}

/** @typedef {{database: number, command: string, place: Element}} Entry */

/** @type {(entries: Entry[], reason: string) => void} */
const skip = (entries, reason) => entries.forEach(({ place }) => fill(place, Promise.resolve(h('p.muted', {}, `Not run ${reason}.`))));

/**
 * Runs commands in order, until a request fails. One confirmation covers all that remain.
 * @param {Entry[]} entries
 * @param {boolean} confirmed
 */
async function run(entries, confirmed) {
  for (const [index, { database, command, place }] of entries.entries()) {
    // The user has left the page or signed out, or newer commands have displaced this one.
    if (!place.isConnected) return;
    const sent = send(database, [command], confirmed);
    await fill(place, sent.then(([reply]) => output(command, reply)));
    const error = await sent.then(() => null, (error) => error);
    if (error instanceof RequestError && error.status === 428 && place.isConnected) return confirm(entries.slice(index));
    if (error) return skip(entries.slice(index + 1), 'after that failure');
  }
}

/** @param {Entry[]} entries */
function confirm(entries) {
  const isOne = entries.length === 1;
  skip(entries, 'without confirmation');
  openDialog({
    title: isOne ? 'Run this command?' : `Run these ${entries.length} commands?`,
    content: [
      h('div.listing', {}, entries.map(({ database, command }) => h('p', {}, code(command), ` in database ${database}`))),
      h('p', {}, 'This can change data or affect other clients.'),
    ],
    verb: isOne ? 'Run command' : 'Run commands',
    isDangerous: true,
    isLocal: true,
    run: () => run(entries, true).then(() => ''),
  });
}

export function commandPrompt() {
  const [database, log] = [databaseInput(), h('div.stack', { role: 'log' })];
  const field = /** @type {HTMLTextAreaElement} */ (
    h('textarea', { rows: 1, required: true, placeholder: 'GET key', spellcheck: 'false', autocapitalize: 'off' })
  );
  /** @type {string[]} */
  const history = [];
  let position = 0;
  field.onkeydown = (event) => {
    const submits = event.key === 'Enter' && !event.shiftKey && !event.isComposing;
    if (!submits && (field.value.includes('\n') || !['ArrowUp', 'ArrowDown'].includes(event.key))) return;
    event.preventDefault();
    if (submits) return field.form?.requestSubmit();
    position = Math.max(0, Math.min(history.length, position + (event.key === 'ArrowUp' ? -1 : 1)));
    field.value = history[position] ?? '';
  };
  const form = toolbar({ Database: database, Command: field }, 'Run', () => {
    const commands = field.value.split('\n').map((line) => line.trim()).filter(Boolean);
    [position, field.value] = [history.push(...commands), ''];
    while (log.children.length >= KEPT) log.lastChild?.remove();
    run(commands.flatMap((command) => {
      const [selected, place] = [/^select\s+(\d+)$/i.exec(command), h('div')];
      if (selected) database.value = selected[1];
      else log.prepend(h('article', {}, h('p', {}, h('span.muted', {}, `db${database.value} › `), code(command)), place));
      return selected ? [] : [{ database: Number(database.value), command, place }];
    }), false);
  });
  return [card('Commands', { note: 'Quote as in redis-cli. Each line runs on a new connection, with your permissions.' }, form, log)];
}
