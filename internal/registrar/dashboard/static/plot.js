// Plots of the last hour.

import { el, svg } from './dom.js';
import { since } from './live.js';

const step = 10; // Seconds between two samples.
const spans = [4, 20, 60]; // The minutes that a plot can show. A registrar that has just started has no whole hour.

// shape returns the picture of one member of samples, from zero to top. It has a gap where samples are missing.
export function shape(samples, member, top = Math.max(1, ...samples.map((s) => s[member] ?? 0)), minutes = spans.at(-1)) {
  const parts = [];
  for (const sample of samples.filter((s) => s[member] !== undefined)) {
    const point = [Math.round(60 * minutes - since(sample.time) / 1000), (100 - (100 * sample[member]) / top).toFixed(1)];
    if (!(point[0] - parts.at(-1)?.at(-1)[0] < 2 * step)) parts.push([[point[0] - step, point[1]]]);
    parts.at(-1).push(point);
  }
  return svg('svg', { class: 'shape', viewBox: `0 0 ${60 * minutes} 100`, preserveAspectRatio: 'none', 'aria-hidden': true },
    svg('path', { class: 'area', d: parts.map((p) => `M${p[0][0]},100 ${p.join(' ')} V100z`).join('') }),
    svg('path', { class: 'line', d: parts.map((p) => `M${p.join(' ')}`).join('') }));
}

// plot returns a shape with axes. tops are round values in rising order, and format returns the text for a value.
export function plot(samples, member, tops, format) {
  const most = Math.max(0, ...samples.map((s) => s[member] ?? 0));
  const top = tops.find((t) => t >= most) ?? most;
  const minutes = spans.find((span) => samples.length === 0 || since(samples[0].time) < 60_000 * span) ?? spans.at(-1);
  const labels = (className, texts) => el('div', { className }, texts.map((text) => el('span', {}, text)));
  return el('div', { className: 'plot', role: 'img', ariaLabel: `In the last ${minutes} minutes at most ${format(most)}` },
    labels('values', [top, top / 2, 0].map(format)), el('div', { className: 'frame' }, shape(samples, member, top, minutes)),
    labels('times', [`−${minutes} min`, ...[3, 2, 1].map((quarters) => `−${(quarters * minutes) / 4}`), 'now']));
}
