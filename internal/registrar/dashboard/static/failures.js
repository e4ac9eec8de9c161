// Groups of failures, as the pages of all failures, of a machine, of a schedule and of a batch show them.

import { retryFailures } from './actions.js';
import { el, name } from './dom.js';
import { Live } from './live.js';
import { ago, card, link, note, table, warning } from './parts.js';
import { badge, runTable, target } from './runs.js';
import { clean, count, number } from './text.js';

const maxExamples = 3; // Runs of each group, if there are several groups.
const maxFunctions = 20;
const maxMachines = 5; // Of a function. The others share one row.

export const pause = () => 5000;

const functionName = (f) => target({ actor: { name: f.pool }, endpoint: f.function ?? '' });

// failureGroup shows runs that have ended with the same error. where follows that error, and opening it shows children.
export function failureGroup(g, isOpen, where, ...children) {
  const what = g.calls === g.count ? 'call' : g.calls || g.attempts ? 'failure' : 'run';
  return el('details', { open: isOpen, data: { key: g.id || `${g.state} ${g.error}` } },
    el('summary', {}, el('strong', {}, count(g.count, what)), badge(g.state), el('bdi', {}, clean(g.error)), where), children);
}

// groupCard lists the groups of an answer for filter. It calls done after a retry. That takes no run which is newer than
// the answer, so a second click leaves the first retries alone even if they have failed.
export function groupCard(title, tools, { groups, others, doubt, until }, filter, done) {
  function group(g, i) {
    const runs = (g.runs ?? []).slice(0, groups.length > 1 ? maxExamples : undefined);
    const only = (key, text, more) => !filter[key] && more[key] && link('failures', { ...filter, ...more }, text);
    const where = el('span', { className: 'where note' }, name(functionName(g), { className: 'actor' }), g.machine ? [' on ', name(g.machine)] : ' on no machine',
      g.last && [', last ', ago(g.last)], g.retried > 0 && `, ${number(g.retried)} retried`);
    return failureGroup(g, i === 0, where,
      el('div', { className: 'head' },
        retryFailures('Retry this group…', [g], 0, { ...filter, until, group: g.id }, done),
        only('function', 'Only this function', { pool: g.pool, function: g.function }),
        only('machine', 'Only this machine', { machine: g.machine }),
        only('group', 'Only this group', { group: g.id })),
      runs.length > 0 && runTable(runs),
      note(g.count > runs.length && runs.length > 0 && 'These are the newest. ',
        g.attempts > 0 && `The queue has already retried ${count(g.attempts, 'attempt')}. `, g.calls > 0 && 'Only its caller can repeat a call.'));
  }
  return card('failures', title, el('div', { className: 'tools' }, tools, groups.length > 1 && retryFailures('Retry all…', groups, others, { ...filter, until }, done)),
    warning(doubt, 'Some may be missing. '),
    groups.length > 0 ? groups.map(group) : note('No failure was found in this period.'),
    others > 0 && note(`These groups leave out ${count(others, 'failure')}. Choose a function, a machine or a shorter time to see more.`));
}

const hasFailed = (m) => m.failed > 0 || m.calls > 0;
const share = (m) => (m.ended ? m.failed / m.ended : 0);

// rateCard compares the machines of each function that has failed, which tells a broken machine from broken code.
export function rateCard({ functions }, filter) {
  const isChosen = (m) => m.machine === filter.machine;
  const failing = (functions ?? []).filter((f) => f.machines.some((m) => hasFailed(m) && (!filter.machine || isChosen(m))));
  function rows(f) {
    const all = f.machines.toSorted((a, b) => isChosen(b) - isChosen(a) || share(b) - share(a) || hasFailed(b) - hasFailed(a));
    const rest = all.splice(maxMachines);
    const sum = (key) => rest.reduce((n, m) => n + (m[key] ?? 0), 0);
    if (rest.length > 0) all.push({ rest: rest.length, failed: sum('failed'), ended: sum('ended'), calls: sum('calls') });
    return all.map((m) => [f, m]);
  }
  const only = (more, text) => link('failures', { ...filter, group: '', ...more }, name(text));
  const row = ([f, m]) => [
    JSON.stringify([f.pool, f.function, m.rest ?? m.machine]),
    only({ pool: f.pool, function: f.function }, functionName(f)),
    m.machine ? only({ machine: m.machine }, m.machine) : el('span', { className: 'note' }, m.rest ? count(m.rest, 'other machine') : 'no machine'),
    m.ended > 0 && [
      el('span', { className: 'progress' }, el('i', { data: { state: 'error' }, style: { width: `${100 * share(m)}%` } })),
      el('span', { className: 'note' }, `${number(m.failed)} of ${number(m.ended)}`),
    ],
    m.calls > 0 && count(m.calls, 'call'),
  ];
  const columns = { name: 'Function', machine: 'Machine', bar: 'Failed runs', took: 'Failed calls' };
  return failing.length > 0 && card('rates', 'Where functions fail', undefined,
    el('div', { className: 'scroll', data: { key: 'rows' } }, table(columns, failing.slice(0, maxFunctions).flatMap(rows), row)),
    failing.length > maxFunctions && note(`This table leaves out ${count(failing.length - maxFunctions, 'function')}.`));
}

// showFailures adds the failures that filter selects to parent, while there are any.
export function showFailures(parent, title, filter) {
  const live = new Live(parent.appendChild(el('div')), 'dashboard/failures', filter, (answer) => (answer.groups.length > 0 || answer.doubt) && [
    rateCard(answer, filter), groupCard(title, undefined, answer, filter, live.refresh),
  ], pause);
}
