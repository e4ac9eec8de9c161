// Batches, as lists show them.

import { el, name } from './dom.js';
import { ago, link, table } from './parts.js';
import { badge, stateName } from './runs.js';
import { actorName, count, number, short } from './text.js';

// The states of runs, in the order of a progress bar.
const states = ['ok', 'error', 'deadline', 'lost', 'canceled', 'running', 'unknown', 'queued'];

// counts returns each state that runs of a batch have, with their number.
export const counts = (batch) => states.map((state) => [state, batch.counts[state]]).filter(([, n]) => n > 0);

// expected returns how many runs a batch has when all of its jobs are queued.
export const expected = (batch) => batch.total + (batch.missing ?? 0);

// progress returns a bar with a part for each state.
export function progress(batch) {
  const label = counts(batch).map(([state, n]) => `${number(n)} ${stateName(state)}`).join(', ');
  return el('span', { className: 'progress', role: 'img', ariaLabel: label, title: label },
    counts(batch).map(([state, n]) => el('i', { data: { state, key: state }, style: { 'flex-grow': n } })),
    batch.missing > 0 && el('i', { data: { state: 'queued', key: 'missing' }, style: { 'flex-grow': batch.missing } }));
}

export const batchBadge = (batch) => badge(batch.paused && !batch.over ? 'paused' : batch.state);

export function batchTable(batches) {
  const columns = { id: 'Batch', command: 'Work', by: 'Owner', bar: 'Progress', state: 'State', age: 'Requested' };
  return table(columns, batches.filter((batch) => batch.id), (batch) => {
    const failed = batch.counts.error + batch.counts.deadline + batch.counts.lost;
    return [
      `${batch.id} ${batch.only_by} ${batch.only_label}`,
      link(`batches/${batch.id}`, {}, el('code', {}, short(batch.id))),
      [batch.label && name(batch.label, { className: 'label' }), ' ', name(batch.actor ? actorName(batch.actor) : 'several actors', { className: 'actor' })],
      name(batch.by ?? 'several'),
      [progress(batch), el('span', { className: 'note', title: batch.doubt }, `${number(batch.done)} of ${number(expected(batch))}${batch.doubt && !batch.missing ? '+' : ''}`)],
      [batchBadge(batch), ' ', failed > 0 && el('span', { className: 'error' }, batch.state === 'error' ? count(failed, 'run') : `${number(failed)} failed`)],
      ago(batch.since),
    ];
  });
}
