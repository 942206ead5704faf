// Buttons and dialogs that change a key. A change is refused if the key has changed since it was shown.

import { explain } from './api.mjs';
import { change, fits, integerOf, permits, read } from './commands.mjs';
import { openDialog, toast } from './dialog.mjs';
import { h } from './dom.mjs';
import { duration, moment } from './format.mjs';
import { compact, indented } from './json.mjs';
import { button, code, fill, input, value } from './panel.mjs';
import { asText, escaped, fromEscapes, unescaped } from './text.mjs';

const MODES = {
  text: 'Text, which is saved exactly as typed.',
  json: 'JSON.',
  binary: String.raw`Binary. Write a backslash as \\, and any byte as \xff.`,
};

/**
 * @typedef {object} Change
 * @property {string} title
 * @property {string} verb
 * @property {boolean} [isDangerous]
 * @property {Child} fields
 * @property {() => Promise<Child>} describe Reads what the change would replace.
 * @property {() => Command} command
 * @property {(reply: Reply) => string} report
 */

/**
 * The revision must be read before anything that is shown with it.
 * @type {(database: number, key: string) => Promise<number | null>}
 */
export const revisionOf = (database, key) => read(database, 'RAFT.REVISION', key).then(([reply]) => integerOf(reply));

/** @type {(shown: ShownKey, command: Command) => Command} */
const guarded = ({ key, revision }, command) => ['RAFT.IF', key, String(revision), 'THEN', ...command];

/** @type {(shown: ShownKey, ...commands: Command[]) => Promise<boolean>} */
const mayRun = async (shown, ...commands) =>
  Boolean(shown.revision) && permits(shown.database, commands.flatMap((command) => [command, guarded(shown, command)]));

/**
 * @param {ShownKey} shown
 * @param {Change} wanted
 * @param {Promise<Child>} [description]
 */
function confirmChange(shown, wanted, description) {
  const [{ database, key }, state] = [shown, h('div')];
  // The fields move to the new dialog, with what was typed.
  const reopen = async () => {
    const [revision, present] = [await revisionOf(database, key), await wanted.describe()];
    if (state.closest('dialog[open]')) confirmChange({ ...shown, revision }, wanted, Promise.resolve(present));
    return null;
  };
  const reload = Object.assign(button('Reload', () => fill(state, reopen())), { hidden: true });
  if (description) fill(state, description);
  openDialog({
    ...wanted,
    content: [h('p', {}, code(key), ` in database ${database}`), state, wanted.fields, reload],
    run: async () => {
      const reply = await change(database, ...guarded(shown, wanted.command())).finally(shown.reload);
      if (reply !== null) return wanted.report(reply);
      reload.hidden = false;
      throw new Error('the key has changed since it was shown, so it was left alone. Reload it to try again');
    },
  });
}

/**
 * A field for a value, and a function that returns its content as an argument.
 * @param {string} stored
 * @param {boolean} isJson
 */
function valueField(stored, isJson) {
  const text = isJson ? indented(unescaped(stored)) ?? unescaped(stored) : asText(stored);
  /** @type {keyof typeof MODES} */
  let mode = isJson ? 'json' : text === null ? 'binary' : 'text';
  const area = /** @type {HTMLTextAreaElement} */ (h('textarea', { rows: 8, spellcheck: 'false' }, text ?? stored));
  const argument = () => {
    if (mode === 'binary') return fromEscapes(area.value);
    // A text field turns every line break into a line feed.
    return escaped(mode === 'json' ? compact(area.value) : area.value.replaceAll('\n', text?.includes('\r') ? '\r\n' : '\n'));
  };
  const toBinary = () => {
    [area.value, mode] = [argument(), 'binary'];
    note.textContent = MODES.binary;
    area.focus();
  };
  const note = h('p.muted', {}, MODES[mode], mode === 'text' && [' ', button('Edit as binary', toBinary, 'button.link')]);
  return { fields: [h('label', {}, 'New value', area), note], argument };
}

/**
 * Makes the button for each row of a page. The last cell of a row is its value, or null if that is incomplete.
 * @param {ShownKey} shown
 * @param {Editable} element
 * @returns {Promise<(row: (string | null)[]) => Child>}
 */
export async function editor(shown, { get, set, isJson = false }) {
  const { database, key } = shown;
  if (!await mayRun(shown, set(key, ['0', '0'], '0'))) return () => null;
  return (cells) => {
    const [row, stored] = [cells.map(String), cells[cells.length - 1]];
    if (stored === null || !fits([guarded(shown, set(key, row, stored))])) return h('small', {}, 'Too large to edit here; use redis-cli.');
    const describe = async () => {
      const present = await get(database, key, row);
      return present === null ? h('p', {}, 'It no longer exists.') : h('div.listing', {}, 'It is now: ', value(present));
    };
    return button('Edit', () => {
      const { fields, argument } = valueField(stored, isJson);
      const command = () => set(key, row, argument());
      confirmChange(shown, { title: 'Edit this value', verb: 'Save', fields, describe, command, report: () => 'The value was saved.' });
    }, 'button.quiet');
  };
}

/** @param {ShownKey} shown */
async function describeKey({ database, key }) {
  const [type, ms] = [await read(database, 'TYPE', key), integerOf(await read(database, 'PTTL', key)) ?? -1];
  const expiry = ms < 0 ? 'does not expire' : `expires in ${duration(ms / 1000)}, at ${moment(Date.now() + ms)}`;
  return h('p', {}, type === 'none' ? 'It no longer exists.' : `This ${type} ${expiry}.`);
}

/** @param {ShownKey} shown */
function changeExpiry(shown) {
  const [seconds, never] = [input({ pattern: '[1-9][0-9]*', inputmode: 'numeric', required: true }), input({ type: 'checkbox' })];
  never.onchange = () => seconds.toggleAttribute('disabled', never.checked);
  confirmChange(shown, {
    title: 'Change the expiry time',
    verb: 'Save',
    fields: [h('label', {}, 'Seconds from now', seconds), h('label.check', {}, never, 'Never expire')],
    describe: () => describeKey(shown),
    command: () => (never.checked ? ['PERSIST', shown.key] : ['EXPIRE', shown.key, seconds.value]),
    report: (reply) => (integerOf(reply) ? 'The expiry time was changed.' : 'Nothing was changed.'),
  }, describeKey(shown));
}

/** @param {ShownKey} shown */
const remove = (shown) => confirmChange(shown, {
  title: 'Delete this key?',
  verb: 'Delete key',
  isDangerous: true,
  fields: h('p', {}, 'This cannot be undone.'),
  describe: () => describeKey(shown),
  command: () => ['DEL', shown.key],
  report: (reply) => (integerOf(reply) ? 'The key was deleted.' : 'The key was already gone.'),
});

/**
 * The buttons for the whole key.
 * @param {ShownKey} shown
 */
export async function keyButtons(shown) {
  const [mayExpire, mayDelete] = await Promise.all([mayRun(shown, ['EXPIRE', shown.key, 1]), mayRun(shown, ['DEL', shown.key])]);
  return [mayExpire && button('Expiry', () => changeExpiry(shown)), mayDelete && button('Delete', () => remove(shown))].filter((one) => one !== false);
}

/** @param {string} text */
async function copy(text) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text);
  // Browsers offer the clipboard API only over TLS, or on localhost.
  const field = /** @type {HTMLTextAreaElement} */ (document.body.appendChild(h('textarea', {}, text)));
  field.select();
  const isCopied = document.execCommand('copy');
  field.remove();
  if (!isCopied) throw new Error('the browser does not allow copying');
}

/** @param {() => Promise<string>} load */
export const copyButton = (load) => button('Copy JSON', () => load().then(copy).then(() => 'Copied.', explain).then(toast), 'button.quiet');
