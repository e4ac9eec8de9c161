// Runs, as lists show them.

import { el, name } from './dom.js';
import { Live, since } from './live.js';
import { ago, card, link, note, table, warning } from './parts.js';
import { actorName, clean, duration, endpointName, lasting, number, short, who, withPlainNames } from './text.js';

const stateNames = { ok: 'succeeded', error: 'failed', deadline: 'timed out' };

export const stateName = (state) => stateNames[state] ?? clean(state);

// badge shows the state of a run or a batch.
export const badge = (state) => el('span', { className: 'badge', data: { state } }, stateName(state));

export const failedStates = 'error,deadline,lost';

export const isActive = (run) => ['queued', 'running', 'unknown'].includes(run.state);

// functionOf returns the endpoint of a run, without the suffix that marks a program.
export const functionOf = (run) => run.endpoint.replace(/:exec$/, '');

// target names what a run runs. A program's usual endpoint is left out.
export function target(run) {
  const endpoint = endpointName(run.endpoint);
  return clean(actorName(run.actor.name)) + (['run', '', run.actor.name].includes(endpoint) ? '' : `/${clean(endpoint)}`);
}

// took says for how long a worker has had the run, if that is known.
export function took(run) {
  const begun = run.begun ?? run.since;
  const ms = isActive(run) ? since(begun) : Date.parse(run.ended) - Date.parse(begun);
  return ['queued', 'lost', 'unknown'].includes(run.state) || Number.isNaN(ms) || (!run.begun && !run.node?.name) ? '' : duration(ms);
}

// progress returns what the job of a run has last reported.
export const progress = ({ progress: p }) => p && [number(p.done), p.total && ` of ${number(p.total)}`, p.text && `: ${p.text}`].filter(Boolean).join('');

// attempt says which attempt a run with retries has reached. An earlier attempt is ok if it has snoozed.
export const attempt = ({ attempt: n = 1, retries = 0, attempts }) => (retries > 0 || n > 1)
  && (attempts?.at(-1)?.state === 'ok' ? `${n} after a snooze` : `${n}${n > retries ? '' : ` of ${retries + 1}`}`);

// remark returns the text after the state of a run.
function remark(run) {
  const left = run.state === 'queued' && run.not_before ? -since(run.not_before) : 0;
  const waits = left > 0 ? `due in ${lasting(left)}` : (!run.reason || run.waits?.cause === 'no_pool') && withPlainNames(run.waits?.text ?? '');
  return [cause(run), run.attempt > 1 && `attempt ${attempt(run)}`, waits, isActive(run) && progress(run)].filter(Boolean).join(', ');
}

// stateOf returns the state of a run, with its cause. Links to its retry and to its original come first, because a
// long cause is cut off.
export const stateOf = (run) => [badge(run.state), ' ', relative(run.retried_as, 'retried as'), relative(run.repeats, 'retry of'), name(remark(run), { className: 'note' })];

const relative = (id, text) => id && [link(`runs/${id}`, {}, el('span', { className: 'label' }, `${text} ${short(id)}`)), ' '];

// cause says why a run has not succeeded.
function cause(run) {
  const parts = run.state === 'canceled' ? [`by ${who(run.canceller)}`, run.reason] : [run.error_type, withoutSource(run, run.reason ?? ''), run.error_line];
  return parts.filter(Boolean).join(': ');
}

// withoutSource returns the message of an error without the name of the run's own actor in front.
export function withoutSource(run, message) {
  const source = `${run.actor.name}@${run.actor.node?.name}: `;
  return withPlainNames(message.startsWith(source) ? message.slice(source.length) : message);
}

// runTable lists runs. If select is given, it returns the first cell of each run, and that of the header for undefined.
export function runTable(runs, select) {
  const columns = { ...(select && { select: select() }), id: 'Run', command: 'Command', by: 'Owner', state: 'State', took: 'Duration', age: 'Requested' };
  return table(columns, runs, (run) => [
    run.id,
    ...(select ? [select(run)] : []),
    link(`runs/${run.id}`, {}, el('code', {}, short(run.id))),
    [run.call && el('span', { className: 'label' }, 'call'), run.label && name(run.label, { className: 'label' }), ' ', name(target(run), { className: 'actor' }), ' ', name(run.summary, { className: 'arguments' })],
    name(run.by),
    stateOf(run),
    took(run),
    ago(run.since),
  ]);
}

// runFilter returns a filter as users type it into the list of runs. A quote in a value is doubled.
export const runFilter = (filter) => Object.entries(filter).filter(([, value]) => value).map(([key, value]) => `${key}:"${value.replaceAll('"', '""')}"`).join(' ');

// showRuns adds the latest runs that a filter selects to parent.
export function showRuns(parent, filter) {
  const limit = 10;
  const all = () => el('div', { className: 'tools' }, link('failures', { ...filter, node: '', machine: filter.node }, 'Show failures'), link('runs', { q: runFilter(filter) }, 'Show all'));
  return new Live(parent.appendChild(el('div')), 'dashboard/runs', { ...filter, limit }, ({ runs, next, doubt }) => card('runs', 'Latest runs and failed calls', all(),
    warning(doubt, 'Some may be missing. '), runs.length > 0 ? runTable(runs) : note(next ? 'There is none among the latest of the cluster.' : 'There is none.')),
  ({ runs, next }) => (next && runs.length < limit ? 15_000 : 3000)); // A search that finds few reads many.
}
