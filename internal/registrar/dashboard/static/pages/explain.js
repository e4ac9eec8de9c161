// Who stopped the work that has an id. Runs, failed calls and batches have pages of their own, to which this one leads.

import { address } from '../api.js';
import { el } from '../dom.js';
import { cancelButton, pageOf } from '../explain.js';
import { explanation } from '../explanation.js';
import { Live } from '../live.js';
import { card, copyLink, heading } from '../parts.js';
import { target } from '../runs.js';
import { short } from '../text.js';
import { showTree } from '../tree.js';

const kinds = { context: 'Job', actor: 'Actor', cancel: 'Cancel', trace: 'Trace' };

export function show(main, query, id) {
  const content = main.appendChild(el('div', {}, heading('Who stopped it')));
  const relatives = main.appendChild(el('div'));
  let tree = id.length === 36 ? showTree(relatives, id) : undefined; // A call that has succeeded leaves nothing but its tree.
  let asked = 0; // The path of a cancel may arrive after the end.
  const live = new Live(content, `dashboard/explain/${id}`, {}, (x) => {
    if (!kinds[x.of]) return location.replace(address(pageOf(x)));
    if (x.job) tree ??= showTree(relatives, x.job);
    const what = `${x.job ? 'Job' : kinds[x.of]} ${short(x.job ?? x.id)}`;
    const command = x.actor && x.endpoint && target(x);
    return [
      heading(command || what, command && el('span', { className: 'note' }, what), cancelButton(x, live.refresh), copyLink()),
      card('explained', x.canceller ? 'Who stopped it' : 'What is known', undefined, explanation(x)),
    ];
  }, (x) => (['running', 'unknown'].includes(x.outcome) || ++asked < 3 ? 2000 : Infinity));
}
