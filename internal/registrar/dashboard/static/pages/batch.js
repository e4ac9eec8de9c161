// One batch: its progress, its failures grouped by their error, and the runs that work now.

import { cancelBatch, pauseBatch, repeatFailures, withoutActions } from '../actions.js';
import { address } from '../api.js';
import { batchBadge, counts, expected, progress } from '../batches.js';
import { el, name } from '../dom.js';
import { failureGroup } from '../failures.js';
import { Live, since } from '../live.js';
import { card, copyLink, facts, heading, link, note, time, warning } from '../parts.js';
import { failedStates, runTable, stateName } from '../runs.js';
import { actorName, count, duration, lasting, number, short } from '../text.js';

const maxRunning = 20;

export function show(main, query, id) {
  const [top, below] = [el('div', { id: 'batch' }, heading('Batch')), el('div')];
  main.append(top, below);
  let running;
  const live = new Live(top, `dashboard/batches/${id}`, {}, (batch) => {
    if (id !== batch.id) history.replaceState(history.state, '', address(`batches/${batch.id}`)); // Its last digits may fit others later.
    running ??= new Live(below, 'dashboard/runs', { batch: batch.id, state: 'running,unknown', limit: maxRunning },
      ({ runs }) => runs.length > 0 && card('running', 'Running now', undefined, runsIn(batch, runs)));
    const actions = [pauseBatch, repeatFailures, cancelBatch].map((action) => action(batch, live.refresh));
    return [
      heading(batch.label ?? (batch.actor ? `Batch of ${actorName(batch.actor)}` : `Batch ${short(batch.id)}`), batchBadge(batch), actions, copyLink()),
      batch.missing > 0 && batch.over ? warning(batch.doubt, 'Repeat the command that has made this batch. ') : warning(batch.doubt, 'The figures may be wrong. '),
      summary(batch),
      failures(batch),
    ];
  }, (batch) => (batch.over ? 5000 : 1000));
}

// runsIn lists runs without the label that they all have.
const runsIn = (batch, runs) => runTable(runs.map((run) => ({ ...run, label: batch.label ? '' : run.label })));

const runsOf = (batch, state, ...text) => link('runs', { q: `batch:${batch.id}`, state }, text);

function summary(batch) {
  return card('progress', 'Progress', el('div', { className: 'tools' }, runsOf(batch, '', 'Show all runs')),
    el('p', { className: 'verdict' }, `${number(batch.done)} of ${count(expected(batch), 'run')} ended`, el('span', { id: 'left', className: 'note' }, timeLeft(batch))),
    progress(batch),
    el('ul', { className: 'counts' }, counts(batch).map(([state, n]) => el('li', { data: { state, key: state } }, runsOf(batch, state, `${number(n)} ${stateName(state)}`)))),
    facts({
      Command: batch.actor && name(actorName(batch.actor)),
      Owner: batch.by && name(batch.by),
      Requested: time(batch.since),
      Duration: duration(batch.ended ? Date.parse(batch.ended) - Date.parse(batch.since) : since(batch.since)),
      Limit: batch.at_once && `${count(batch.at_once, 'run')} at once`,
      'Not queued': batch.missing && `${count(batch.missing, 'job')}${batch.adding ? ', still being added' : ''}`,
      'On hold': batch.held && count(batch.held, 'run'),
      Repeated: batch.repeated && `${count(batch.repeated, 'earlier failure')}, not counted above`,
      Id: el('code', {}, batch.id),
    }),
    !batch.over && withoutActions(batch.id));
}

function timeLeft(batch) {
  if (batch.over || batch.paused) return '';
  return batch.left_seconds === undefined ? 'the time left is not known yet' : `about ${lasting(Math.max(1000, 1000 * batch.left_seconds))} left`;
}

function failures(batch) {
  const group = (g, i) => failureGroup(g, i === 0 || g.count === 1, undefined, runsIn(batch, g.runs),
    g.count > g.runs.length && note(`These are the newest ${g.runs.length}. `,
      runsOf(batch, g.state, `Show all that ${['canceled', 'lost'].includes(g.state) ? 'were ' : ''}${stateName(g.state)}`)));
  return batch.failures?.length > 0 && card('failures', 'Failures by cause', undefined, batch.failures.map(group),
    batch.ungrouped > 0 && note(`These groups leave out ${count(batch.ungrouped, 'older run')}.`),
    batch.more_failures > 0 && note(`${count(batch.more_failures, 'more run')} had other errors. `, runsOf(batch, failedStates, 'Show all failures')));
}
