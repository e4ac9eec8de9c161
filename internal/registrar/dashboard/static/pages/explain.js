// Who stopped the work that has an id. Runs and batches have pages of their own, to which this one leads.

import { address } from '../api.js';
import { el } from '../dom.js';
import { cancelButton, pageOf } from '../explain.js';
import { explanation } from '../explanation.js';
import { Live } from '../live.js';
import { card, copyLink, heading } from '../parts.js';
import { short } from '../text.js';

const kinds = { context: 'Job', actor: 'Actor', cancel: 'Cancel', trace: 'Trace' };

export function show(main, query, id) {
  const content = main.appendChild(el('div', {}, heading('Who stopped it')));
  let asked = 0; // The path of a cancel may arrive after the end.
  const live = new Live(content, `dashboard/explain/${id}`, {}, (x) => {
    if (!kinds[x.of]) return location.replace(address(pageOf(x)));
    return [
      heading(`${x.job ? 'Job' : kinds[x.of]} ${short(x.job ?? x.id)}`, undefined, cancelButton(x, live.refresh), copyLink()),
      card('explained', x.canceller ? 'Who stopped it' : 'What is known', undefined, explanation(x)),
    ];
  }, (x) => (['running', 'unknown'].includes(x.outcome) || ++asked < 3 ? 2000 : Infinity));
}
