// Dialogs.

import { Refusal, Silence } from './api.js';
import { el, write } from './dom.js';
import { announce, button } from './parts.js';
import { sentence } from './text.js';

// open shows a dialog until the user closes it, and returns it. Its title has the id of the dialog and -title.
export function open(id, ...children) {
  const dialog = el('dialog', { id, 'aria-labelledby': `${id}-title`, onclose: () => dialog.remove() }, children);
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

// checkbox returns a field for confirm.
export const checkbox = (id, text, checked) => el('label', { className: 'check' }, el('input', { type: 'checkbox', id, checked }), el('span', {}, text));

// confirm asks before an action. send gets the fields of the form, carries the action out, and returns its outcome. If it
// throws, the dialog stays and says why.
export function confirm({ id, title, text, fields, submit, isDangerous, send }) {
  const error = el('p', { id: `${id}-error`, className: 'error', role: 'alert' });
  const yes = el('button', { id: `${id}-submit`, className: isDangerous ? 'button danger' : 'button primary' }, submit);
  const form = el('form', {}, el('h2', { id: `${id}-title` }, title), el('p', {}, text), fields, error,
    el('div', { className: 'buttons' }, button('Go back', () => dialog.close()), yes));
  const dialog = open(id, form);
  form.addEventListener('submit', async (event) => {
    event.preventDefault();
    if (yes.ariaDisabled) return; // A button that is really disabled would lose the focus.
    yes.ariaDisabled = 'true';
    write(error, '');
    try {
      announce(await send(form.elements));
      dialog.close();
    } catch (failure) {
      write(error, describe(failure));
      if (!dialog.open) announce(error.textContent);
    } finally {
      yes.ariaDisabled = null;
    }
  });
}

// describe returns the text for the failure of an action.
export function describe(failure) {
  if (failure instanceof Silence) return `${failure.message} It may have carried this out nevertheless.`;
  if (failure instanceof Refusal) return [failure.message, failure.hint].filter(Boolean).map(sentence).join(' ');
  throw failure;
}
