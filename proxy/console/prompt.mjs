// The command prompt. The node decides which commands need confirmation.

import { openDialog } from './actions.mjs';
import { RequestError } from './api.mjs';
import { formatReply, send, withLineBreaks } from './commands.mjs';
import { h } from './dom.mjs';
import { code, databaseInput, fill, input, toolbar } from './panel.mjs';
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

/**
 * @param {number} database
 * @param {string} command
 * @param {Element} place
 */
function run(database, command, place) {
  /** @param {boolean} confirmed */
  const attempt = async (confirmed) => output(command, (await send(database, [command], confirmed))[0]);
  fill(place, attempt(false).catch((error) => {
    if (!(error instanceof RequestError && error.status === 428 && place.isConnected)) throw error;
    openDialog({
      title: 'Run this command?',
      content: [h('p', {}, code(command)), h('p', {}, `It can change data or affect other clients. Database ${database} is selected.`)],
      verb: 'Run command',
      isDangerous: true,
      run: () => fill(place, attempt(true)).then(() => ''),
    });
    return h('p.muted', {}, 'Not run without confirmation.');
  }));
}

export function commandPrompt() {
  const [database, field, log] = [databaseInput(), input({ required: true, placeholder: 'GET key' }), h('div.stack', { role: 'log' })];
  /** @type {string[]} */
  const history = [];
  let position = 0;
  field.onkeydown = (event) => {
    if (event.key !== 'ArrowUp' && event.key !== 'ArrowDown') return;
    event.preventDefault();
    position = Math.max(0, Math.min(history.length, position + (event.key === 'ArrowUp' ? -1 : 1)));
    field.value = history[position] ?? '';
  };
  const form = toolbar({ Database: database, Command: field }, 'Run', () => {
    const [command, place] = [field.value.trim(), h('div')];
    [position, field.value] = [history.push(command), ''];
    const selected = /^select\s+(\d+)$/i.exec(command);
    if (selected) {
      database.value = selected[1];
      return;
    }
    log.prepend(h('article', {}, h('p', {}, h('span.muted', {}, `db${database.value} › `), code(command)), place));
    log.children[KEPT]?.remove();
    run(Number(database.value), command, place);
  });
  return [card('Commands', { note: 'Quote as in redis-cli. Each command runs on a new connection, with your permissions.' }, form, log)];
}
