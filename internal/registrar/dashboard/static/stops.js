// The section that shows who stopped what.

import { el, name } from './dom.js';
import { explain } from './explain.js';
import { Live, since } from './live.js';
import { button, card, note, warning } from './parts.js';
import { clean, count, lasting, who } from './text.js';

// What each effect of a cancel did to its target.
const verbs = { asked: 'sent a cancel to', idle: 'ended', work: 'stopped work at', actor: 'stopped' };

// showStops lists the latest stored cancels in element.
export function showStops(element) {
  return new Live(element, 'dashboard/cancels', {}, ({ cancels, more, doubt }) => card('stopped', 'Who stopped what', undefined,
    warning(doubt, 'Some may be missing. '),
    cancels.length > 0 ? el('ol', { id: 'stops', ariaLabel: 'Cancels, newest first', data: { key: 'stops' } }, cancels.map(item)) : !doubt && note('No cancel is on record.'),
    more && note('Older cancels are not listed.')));
}

function item({ id, canceller, reason, time, runs, effect, target, others }) {
  const what = target ? [` ${verbs[effect]} `, name(who(target)), others && ' and others'] : ' stopped a job';
  return el('li', { className: effect === 'idle' ? 'ended' : 'stopped', data: { key: `${id} ${time}` } }, button([
    el('span', { className: 'what' }, name(who(canceller)), what),
    el('span', { className: 'why' }, clean(reason ?? 'no reason given')),
    el('span', { className: 'note' }, `${lasting(since(time))} ago`, runs > 1 && ` · at least ${count(runs, 'run')}`),
  ], () => explain(id), ''));
}
