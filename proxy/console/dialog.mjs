// The dialog that confirms a change and shows why it failed, and the message that reports its result.

import { explain } from './api.mjs';
import { byId, h } from './dom.mjs';

const TOAST_MS = 8000;

/** @type {ReturnType<typeof setTimeout> | undefined} */
let toastTimer;
/** Why the cluster cannot be changed; empty if it can. */
let obstacle = '';
/** Updates the controls of the open dialog. */
let update = () => {};
/** Counts the changes of the user, whose late results are dropped. */
let userChanges = 0;

/** @param {string} text */
export function toast(text) {
  const element = byId('toast', HTMLElement);
  element.textContent = text;
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => element.replaceChildren(), TOAST_MS);
}

/** @param {string} reason Why the cluster cannot be changed; empty if it can. */
export function blockChanges(reason) {
  obstacle = reason;
  update();
}

/** Removes all that a user has left. */
export function clearDialog() {
  const dialog = byId('dialog', HTMLDialogElement);
  [userChanges, update] = [userChanges + 1, () => {}];
  dialog.close();
  dialog.replaceChildren();
  toast('');
}

/** @param {Action} action */
export function openDialog(action) {
  const [dialog, user] = [byId('dialog', HTMLDialogElement), userChanges];
  const [blocked, failure] = [h('p.notice.warn', { role: 'status' }), h('p.notice.bad', { role: 'alert' })];
  const cancel = h('button', { type: 'button' }, 'Cancel');
  const submit = h(action.isDangerous ? 'button.danger' : 'button.primary');
  const form = /** @type {HTMLFormElement} */ (
    h('form.form', {}, h('h2', { id: 'dialog-title' }, action.title), action.content, blocked, failure, h('div.buttons', {}, cancel, submit))
  );
  let isWorking = false;
  update = () => {
    const reason = action.isLocal ? '' : obstacle;
    if (blocked.textContent !== reason) blocked.textContent = reason;
    submit.textContent = isWorking ? 'Working…' : action.verb;
    submit.toggleAttribute('disabled', isWorking || reason !== '');
  };
  const isShown = () => dialog.open && form.isConnected;
  cancel.onclick = () => dialog.close();
  form.onsubmit = async (event) => {
    event.preventDefault();
    // A request that was sent cannot be cancelled.
    [cancel.textContent, failure.textContent, isWorking] = ['Close', '', true];
    update();
    const { result, error } = await action.run(new FormData(form)).then((result) => ({ result, error: '' }), (error) => ({ result: '', error: explain(error) }));
    if (user !== userChanges) return;
    isWorking = false;
    update();
    if (error && isShown()) failure.textContent = error;
    else if (typeof result !== 'string') openDialog(result);
    else {
      toast(error ? `${action.verb}: ${error}` : result);
      if (isShown()) dialog.close();
    }
  };
  update();
  dialog.replaceChildren(form);
  dialog.showModal();
}
