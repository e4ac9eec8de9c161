// The section that shows who stopped what.

import { el, name } from './dom.js';
import { explain } from './explain.js';
import { now } from './live.js';
import { button, card, note } from './parts.js';
import { clean, count, lasting, who } from './text.js';

const maxStops = 50;

// stops lists the latest cancels of a story.
export function stops(story) {
  const all = story.stops().slice(0, maxStops);
  return card('stopped', 'Who stopped what', undefined,
    all.length > 0 ? el('ol', { id: 'stops', ariaLabel: 'Cancels, newest first', data: { key: 'stops' } }, all.map(item)) : note('No cancel is on record.'),
    story.isPartial && note('There were too many cancels to list them all.'));
}

function item(stop) {
  const [target] = stop.targets.values();
  const verb = stop.stopped ? 'stopped' : 'ended';
  return el('li', { className: verb, data: { key: stop.id } }, button([
    el('span', { className: 'what' }, name(who(stop.canceller)), ` ${verb} `, name(who(target)), stop.targets.size > 1 && ` and ${count(stop.targets.size - 1, 'other')}`),
    el('span', { className: 'why' }, clean(stop.reason) || 'no reason given'),
    el('span', { className: 'note' }, `${lasting(now() - stop.begin)} ago · reached ${count(stop.told.size, 'actor')}`),
  ], () => explain(stop.id), ''));
}
