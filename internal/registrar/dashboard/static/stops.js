// The section that shows who stopped what: the timeline, and the list of cancels.

import { byId, el, name, patch, svg } from './dom.js';
import { explain } from './explain.js';
import { now } from './live.js';
import { button, card, note } from './parts.js';
import { clean, count, lasting, who } from './text.js';
import { Timeline } from './timeline.js';

const maxStops = 50;
const frame = 250; // Milliseconds between two moves of the timeline.

const spans = { 60: '1 min', 300: '5 min', 1800: '30 min' };
const keys = { running: 'running', ok: 'succeeded', canceled: 'canceled', failed: 'failed', unknown: 'end unknown', arrow: 'cancel, from sender to receiver' };

export class Stops {
  // The constructor adds the section to parent.
  constructor(parent, watch) {
    const choices = el('fieldset', { id: 'span', className: 'choices tools' }, el('legend', {}, 'Time shown'),
      Object.entries(spans).map(([value, text], i) => el('label', {}, el('input', { type: 'radio', name: 'span', value, checked: i === 0 }), text)));
    const legend = el('p', { className: 'legend' }, Object.entries(keys).map(([key, text]) => el('span', { className: `key ${key}` }, text)), el('span', { id: 'quiet' }));
    const picture = el('div', { id: 'timeline' }, svg('svg', { id: 'lanes', 'aria-hidden': true }), legend);
    parent.append(card('stopped', 'Who stopped what', choices, el('div', { className: 'columns' }, picture, el('div', { id: 'stop-list' }))));
    this.watch = watch;
    this.timeline = new Timeline(watch.story, (id) => explain(id));
    setInterval(() => {
      if (document.hidden || !watch.health) return;
      if (this.timeline.again) this.draw();
      else this.timeline.move(now());
    }, frame);
  }

  draw() {
    if (!this.timeline.width) this.timeline.resize();
    this.timeline.again = false;
    this.timeline.draw(now(), this.watch.nodes);
    const stops = this.watch.story.stops().slice(0, maxStops);
    patch(byId('stop-list'), stops.length > 0 ? el('ol', { id: 'stops', ariaLabel: 'Cancels, newest first' }, stops.map(item)) : note('No cancel is on record.'));
  }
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
