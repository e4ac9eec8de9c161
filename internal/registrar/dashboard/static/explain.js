// The dialog that explains a cancel or an actor.

import { cancelActor, cancelJob } from './actions.js';
import { address, get, Refusal } from './api.js';
import { open } from './dialog.js';
import { el, patch } from './dom.js';
import { explanation } from './explanation.js';
import { problem } from './live.js';
import { note } from './parts.js';
import { clean, who } from './text.js';

// pageOf returns the path of the page for the subject of an explanation.
export const pageOf = (x) => `${{ run: 'runs', batch: 'batches' }[x.of] ?? 'explain'}/${x.job ?? x.id}`;

// cancelButton returns the button that cancels the subject of an explanation, if it runs.
export function cancelButton(x, done) {
  if (x.outcome !== 'running' || !x.actor) return undefined;
  return x.of === 'actor' && !x.job ? cancelActor(x.actor, done) : cancelJob(x.of === 'run' ? 'run' : 'job', x.job ?? x.id, x.opener?.name, done);
}

// explain shows the dialog for an id. If that is the id of an actor, actor and the state of its node are given.
export async function explain(id, actor, node) {
  const text = el('div', { id: 'explanation-text' }, note('Looking…'));
  const buttons = el('div', { id: 'ask', className: 'buttons' });
  const title = el('h2', { id: 'explanation-title', tabIndex: -1 }, actor ? who(actor) : 'Who stopped it');
  const dialog = open('explanation', el('form', { method: 'dialog' }, el('button', { className: 'close', ariaLabel: 'Close' }, '×')), title, text, buttons);
  title.focus();
  const done = () => dialog.close();
  const x = await get(`dashboard/explain/${id}`).catch((error) => error);
  const isExplainedByNode = x.outcome === 'running' || (!['canceled', 'exited', undefined].includes(x.outcome) && node?.state !== 'up');
  if (actor && (isExplainedByNode || (x instanceof Refusal && x.status === 404))) {
    patch(text, condition(node));
    patch(buttons, node?.state === 'up' && cancelActor(actor, done));
  } else if (x instanceof Error) {
    patch(text, problem(x));
  } else {
    patch(text, explanation(x));
    patch(buttons, el('a', { className: 'button', href: address(pageOf(x)) }, 'Open its page'), cancelButton(x, done));
  }
  if (actor) buttons.append(el('a', { className: 'button', href: address('actors', { name: actor.name }) }, 'Who calls it'));
}

// condition describes an actor that nobody has canceled.
function condition(node) {
  const verdict = { up: 'It is up. Nobody has canceled it.', suspect: 'Its node does not answer.', evicted: 'It ended with its node.' }[node?.state];
  return [el('p', { className: 'verdict' }, verdict ?? 'It no longer exists.'), node?.reason && el('p', {}, `${clean(node.name)}: ${clean(node.reason)}`)];
}
