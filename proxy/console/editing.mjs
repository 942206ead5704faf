// Dialogs that change a key, and a button that copies text.

import { openDialog, toast } from './actions.mjs';
import { explain } from './api.mjs';
import { change, integerOf, read } from './commands.mjs';
import { h } from './dom.mjs';
import { button, code, input } from './panel.mjs';

/** The longest value to edit. The node accepts requests of 64 KiB. */
const MAX_CHARACTERS = 16_384;

/**
 * Makes the buttons for one page of a value. A change is refused if the key has changed since this call.
 * @param {number} database
 * @param {string} key
 * @param {() => void} reload
 * @returns {Promise<Editor>}
 */
export async function editor(database, key, reload) {
  // Without the permission to read revisions, there are no buttons.
  const revision = await read(database, 'RAFT.REVISION', key).then(([reply]) => integerOf(reply), () => null);
  return (text, command) => revision !== null && text.length <= MAX_CHARACTERS && button('Edit', () => openDialog({
    title: 'Edit this value',
    content: [
      h('p', {}, code(key)),
      h('label', {}, 'New value', h('textarea', { name: 'value', rows: 8, spellcheck: 'false' }, text)),
      h('p.muted', {}, String.raw`Write a backslash as \\, and any byte as \xff.`),
    ],
    verb: 'Save',
    run: async (fields) => {
      const value = String(fields.get('value'));
      if (value.replace(/\\(x[0-9a-fA-F]{2}|[\\nrt])/g, '').includes('\\')) throw new Error('a backslash must be doubled');
      const reply = await change(database, 'RAFT.IF', key, revision, 'THEN', ...command(value.replace(/\r?\n/g, '\\n')));
      reload();
      if (reply === null) throw new Error('the key has changed since it was shown, so nothing was saved');
      return 'The value was saved.';
    },
  }), 'button.quiet');
}

/** @type {(database: number, key: string, reload: () => void) => HTMLElement} */
export const expiryButton = (database, key, reload) => button('Expiry', () => openDialog({
  title: 'Change the expiry time',
  content: [h('p', {}, code(key)), h('label', {}, 'Seconds from now; empty for never', input({ name: 'seconds', pattern: '[1-9][0-9]*', inputmode: 'numeric' }))],
  verb: 'Save',
  run: async (fields) => {
    const seconds = String(fields.get('seconds'));
    const reply = await change(database, ...(seconds ? ['EXPIRE', key, seconds] : ['PERSIST', key]));
    reload();
    return integerOf(reply) ? 'The expiry time was changed.' : 'Nothing was changed.';
  },
}));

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
