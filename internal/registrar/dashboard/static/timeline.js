// The timeline: a lane for each node, a bar for each task, an arrow for each hop of
// a cancel.

import { byId, set, svg, sync, write } from './dom.js';
import { isStop, manner, Story } from './story.js';
import { clean, count, precise, who, words } from './text.js';

const strip = 16; // Height above the bars of a lane, for reasons.
const barHeight = 6;
const rowHeight = barHeight + 1.5;
const fewLanes = 6; // With so few lanes, each has room for more bars.
const labelWidth = 108;
const axisHeight = 22;
const stair = 9; // Horizontal distance between the hops of a cancel.
const outside = 22; // Height of the lane for actors without a node in the list.
const ahead = 56; // Space to the right of the current time, for the hops of a cancel.
const letter = 6.6; // Width of a letter of a reason, at most on average.
const maxLanes = 16;
const minLanes = 3;
const maxBars = 500;

const endings = { unknown: 'ended in an unknown way', closed: 'closed by its opener', deadline: 'timed out' };
const elsewhere = { top: (outside - strip) / 2, middle: outside / 2 };

export class Timeline {
  constructor(story, explain) {
    this.story = story;
    this.explain = explain;
    this.span = 60_000;
    this.epoch = 0; // Time at x = 0. The whole picture moves, not its parts.
    this.root = byId('lanes');
    this.build();
    new ResizeObserver(() => this.resize()).observe(byId('timeline'));
    for (const input of document.querySelectorAll('#span input')) {
      input.addEventListener('change', () => {
        this.span = Number(input.value) * 1000;
        this.again = true;
      });
    }
    this.root.addEventListener('click', (event) => {
      const id = event.target.closest('[data-explain]')?.dataset.explain;
      if (id) this.explain(id);
    });
  }

  build() {
    const head = svg('marker', { id: 'head', viewBox: '0 0 8 8', refX: 7, refY: 4, markerWidth: 8, markerHeight: 8, markerUnits: 'userSpaceOnUse', orient: 'auto' });
    head.append(svg('path', { d: 'M0 0 8 4 0 8z' }));
    const defs = svg('defs');
    defs.append(head);
    const cut = (id) => {
      const clip = svg('clipPath', { id });
      clip.append(svg('rect', { x: labelWidth, y: 0, height: 4000 }));
      defs.append(clip);
      return clip.firstChild;
    };
    this.past = cut('past');
    this.all = cut('all');
    this.lanes = svg('g');
    this.axis = svg('g', { class: 'axis' });
    this.bars = svg('g', { class: 'bars' });
    this.hops = svg('g', { class: 'hops' });
    this.labels = svg('g', { class: 'reasons' });
    this.moving = ['url(#past)', 'url(#all)'].map((clip, i) => {
      const window = svg('g', { 'clip-path': clip });
      window.append(svg('g'));
      window.firstChild.append(...[[this.bars], [this.hops, this.labels]][i]);
      return window;
    });
    this.elsewhere = svg('text', { class: 'elsewhere', x: 17, y: outside / 2 + 4 });
    this.elsewhere.textContent = 'elsewhere';
    this.root.append(defs, this.elsewhere, this.axis, this.lanes, ...this.moving);
  }

  resize() {
    this.width = Math.max(320, byId('timeline').clientWidth);
    set(this.root, { width: this.width });
    this.edge = this.width - ahead; // The x of the current time.
    set(this.past, { width: this.edge - labelWidth });
    set(this.all, { width: this.width - labelWidth });
    this.again = true;
  }

  get scale() {
    return (this.edge - labelWidth) / this.span;
  }

  // draw shows the history up to now.
  draw(now, nodes) {
    if (!this.epoch || now - this.epoch > 3_600_000) this.epoch = now; // Numbers stay small.
    const begin = now - this.span;
    const hops = this.story.sorted().filter((w) => isStop(w) && w.begin > begin).flatMap(Story.hops).slice(0, maxBars);
    const { lanes, hidden } = this.place(nodes, this.story.since(begin, maxBars).tasks, hops);
    const { tasks, note } = this.story.since(begin, maxBars, (t) => lanes.has(t.actor.node.uuid));
    write(byId('quiet'), [hidden && `${count(hidden, 'less busy node')} not shown`, note].filter(Boolean).join('; '));
    this.drawBars(tasks, lanes, now);
    this.drawHops(hops, lanes, now);
    this.drawLabels(lanes);
    this.move(now);
  }

  // move moves the picture to the left as time passes.
  move(now) {
    const transform = `translate(${(this.edge - (now - this.epoch) * this.scale).toFixed(1)} 0)`;
    if (this.epoch) for (const window of this.moving) set(window.firstChild, { transform });
  }

  x(at) {
    return Number(((at - this.epoch) * this.scale).toFixed(1));
  }

  // place gives a lane to each node that is in the list or has run a task. Other actors, such as
  // commands that only cancel, share one. hidden counts the nodes for which there is no room.
  place(nodes, tasks, hops) {
    const busy = new Map();
    const note = (node, weight) => {
      if (node) busy.set(node.uuid, { node, weight: (busy.get(node.uuid)?.weight ?? 0) + weight });
    };
    for (const t of tasks) note(t.actor.node, manner(t) === 'failed' ? 1000 : 1);
    for (const h of hops) {
      if (nodes.has(h.from.node.uuid)) note(h.from.node, 1000);
      if (nodes.has(h.to.node.uuid)) note(h.to.node, 1000);
    }
    for (const n of nodes.values()) if ((n.state !== 'evicted' && !n.client) || busy.has(n.uuid)) note(n, 0.5);
    const shown = [...busy.values()].sort((a, b) => b.weight - a.weight).slice(0, maxLanes).map((l) => l.node);
    shown.sort((a, b) => (a.name < b.name ? -1 : a.name > b.name ? 1 : a.uuid < b.uuid ? -1 : 1));
    this.rows = shown.length > fewLanes ? 3 : 6;
    const laneHeight = this.laneHeight = strip + this.rows * rowHeight + 1;
    const lanes = new Map();
    for (const node of shown) {
      const top = outside + lanes.size * laneHeight;
      const state = nodes.get(node.uuid)?.state ?? 'gone';
      lanes.set(node.uuid, { node, state, top, middle: top + (strip + laneHeight) / 2, free: [] }); // free: when the last bar of each row ends.
    }
    this.height = outside + Math.max(minLanes, lanes.size) * laneHeight;
    set(this.root, { height: this.height + axisHeight });
    return { lanes, hidden: busy.size - shown.length };
  }

  drawBars(tasks, lanes, now) {
    const bars = [];
    for (const t of tasks.toSorted((a, b) => a.begin - b.begin)) {
      const lane = lanes.get(t.actor.node.uuid);
      const isFree = (end) => !(end > t.begin);
      let row = t.row !== undefined && isFree(lane.free[t.row]) ? t.row : lane.free.findIndex(isFree); // A bar keeps its row if it can.
      if (row < 0) row = lane.free.length;
      t.row = row = Math.min(row, this.rows - 1);
      lane.free[row] = Math.max(lane.free[row] ?? 0, t.end ?? Infinity);
      const x = this.x(t.begin);
      bars.push({ t, x, y: lane.top + strip + row * rowHeight, width: Math.max(3, this.x(t.end ?? now + this.span) - x) });
    }
    bars.sort((a, b) => (manner(a.t) === 'failed') - (manner(b.t) === 'failed')); // No other bar may cover a failure.
    sync(this.bars, bars, (b) => b.t.id, (b) => {
      const bar = svg('rect', { height: barHeight, rx: 2, 'data-explain': b.t.id });
      bar.append(svg('title'));
      return bar;
    }, (bar, { t, x, y, width }) => {
      set(bar, { x, y, width, class: manner(t) });
      const text = `${clean(t.endpoint)} of ${who(t.actor)}, opened by ${who(t.opener)}: ${t.end ? `${endings[t.outcome] ?? words(t.outcome)} after ${precise(t.end - t.begin)}` : 'running'}`;
      write(bar.firstChild, text);
    });
  }

  drawHops(hops, lanes, now) {
    const arrows = hops.map((h) => ({ h, from: lanes.get(h.from.node.uuid) ?? elsewhere, to: lanes.get(h.to.node.uuid) ?? elsewhere }));
    set(this.elsewhere, { visibility: arrows.some((a) => a.from === elsewhere || a.to === elsewhere) ? 'visible' : 'hidden' });
    sync(this.hops, arrows, (a) => a.h.id, (a) => {
      const arrow = svg('g', { 'data-explain': a.h.wave.id });
      const title = svg('title');
      title.textContent = `${who(a.h.from)} canceled ${who(a.h.to)}: ${clean(a.h.wave.reason)}`;
      arrow.append(title, svg('path', { class: 'reach' }), svg('path', { class: 'line', 'marker-end': 'url(#head)' }), svg('circle'));
      return arrow;
    }, (arrow, { h, from, to }) => {
      const x = this.x(h.wave.begin) + h.depth * stair; // All steps of a cancel look simultaneous.
      const before = h.depth ? x - stair : x;
      const y = h.depth ? from.middle : from.top + strip / 2;
      const down = Math.sign(to.middle - from.middle);
      const d = down || !h.depth ? `M${before} ${y}H${x}V${to.middle - down * 2}` : `M${before} ${y}v-12h${stair}v10`;
      const [, reach, line, dot] = arrow.children;
      set(arrow, { class: h.told ? 'told' : 'asked' });
      set(reach, { d });
      set(line, { d });
      set(dot, { cx: before, cy: y, r: h.depth ? 0 : 3 });
    });
    this.drawReasons(arrows, now);
  }

  // drawReasons writes who canceled and why beside the first hop of a cancel, if there is room: before it or, if
  // that would cut off who it was, behind it.
  drawReasons(arrows, now) {
    const taken = new Map(); // By lane: the places of its texts.
    const texts = [];
    const past = (now - this.epoch) * this.scale - this.edge; // The x of the picture's left side.
    const [begin, end] = [past + labelWidth + 4 + this.scale * 1000, past + this.width]; // It moves on for a second.
    for (const { h, from } of arrows.toSorted((a, b) => b.h.wave.begin - a.h.wave.begin)) {
      if (h.from.uuid !== h.wave.canceller.uuid || texts.some((t) => t.wave === h.wave)) continue;
      const text = `${from === elsewhere ? who(h.wave.canceller) : clean(h.wave.canceller.name)}: ${clean(h.wave.reason) || 'no reason given'}`;
      const at = this.x(h.wave.begin);
      const steps = Math.max(...arrows.filter((a) => a.h.wave === h.wave).map((a) => a.h.depth)) + 1;
      const before = at - 8 - begin;
      const after = end - at - steps * stair - 6;
      const wanted = Math.min(text.length, 48) * letter;
      const isBefore = before >= wanted || before > after;
      const room = Math.floor(Math.min(wanted, isBefore ? before : after) / letter);
      if (room < 6) continue;
      const short = text.length > room ? `${text.slice(0, room - 1)}…` : text;
      const x = isBefore ? at - 8 - short.length * letter : at + steps * stair + 6;
      const place = [x, x + short.length * letter];
      const others = taken.get(from) ?? [];
      if (others.some(([left, right]) => place[0] < right && left < place[1])) continue;
      taken.set(from, [...others, place]);
      texts.push({ wave: h.wave, short, isBefore, x: isBefore ? at - 8 : x, y: from.top + strip / 2 + 4 });
    }
    sync(this.labels, texts, (t) => t.wave.id, (t) => {
      return svg('text', { 'data-explain': t.wave.id });
    }, (label, { x, y, short, isBefore }) => {
      set(label, { x, y, 'text-anchor': isBefore ? 'end' : 'start' });
      write(label, short);
    });
  }

  drawLabels(lanes) {
    sync(this.lanes, [...lanes.values()], (l) => l.node.uuid, () => {
      const lane = svg('g');
      lane.append(svg('line', { x1: 0 }), svg('circle', { cx: 6, r: 4 }), svg('text', { x: 17 }));
      return lane;
    }, (lane, l) => {
      const [line, dot, text] = lane.children;
      set(lane, { class: `lane ${l.state}` });
      set(line, { y1: l.top + this.laneHeight, y2: l.top + this.laneHeight, x2: this.width });
      set(dot, { cy: l.middle });
      set(text, { y: l.middle + 4 });
      const label = clean(l.node.name);
      const short = label.length > 13 ? `${label.slice(0, 12)}…` : label;
      write(text, short);
    });
    const steps = this.width < 640 ? 2 : 6;
    const step = this.span / steps;
    const ticks = Array.from({ length: steps }, (_, i) => ({ i: i + 1, x: labelWidth + (i + 1) * step * this.scale }));
    sync(this.axis, ticks, (t) => t.i, () => {
      const tick = svg('g');
      tick.append(svg('line', { y1: 0 }), svg('text', { 'text-anchor': 'end' }));
      return tick;
    }, (tick, { i, x }) => {
      const ago = (this.span - i * step) / 1000;
      set(tick.firstChild, { x1: x - 0.5, x2: x - 0.5, y2: this.height });
      set(tick.lastChild, { x: x - 2, y: this.height + 16 });
      const text = ago === 0 ? 'now' : ago < 60 ? `−${ago} s` : `−${Number((ago / 60).toFixed(1))} min`;
      write(tick.lastChild, text);
    });
  }
}
