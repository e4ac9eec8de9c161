// One run or failed call: why it waits, who stopped it or why it failed, its attempts and its tree, and then its arguments,
// result and log.

import { cancelJob, retryRun, withoutActions } from '../actions.js';
import { address } from '../api.js';
import { el, name, patch } from '../dom.js';
import { explanation } from '../explanation.js';
import { Live, me } from '../live.js';
import { Log } from '../log.js';
import { block, card, copyLink, facts, heading, link, machineLink, note, silence, table, time, warning } from '../parts.js';
import { poolLink } from '../pools.js';
import { attempt, badge, functionOf, isActive, progress, runFilter, target, took, withoutSource } from '../runs.js';
import { scheduleLink } from '../schedules.js';
import { clean, duration, indented, poolOf, sentence, short } from '../text.js';
import { showTree } from '../tree.js';

const maxTitle = 48; // Characters of the arguments in the title.

export function show(main, query, id) {
  const [top, relatives, rest] = [el('div', {}, heading('Run')), el('div'), el('div')];
  main.append(el('div', { id: 'run' }, top, relatives, rest));
  let log, tree;
  let askedSinceEnd = 0; // The path of a cancel may arrive after the end.
  const pause = ({ run, doubt }) => (isActive(run) ? 1000 : doubt || ++askedSinceEnd < 3 ? 2000 : Infinity);
  const live = new Live(top, `dashboard/runs/${id}`, { attempt: query.attempt }, (answer) => {
    const { run } = answer;
    const earlier = run.attempts?.find((a) => a.attempt === Number(query.attempt));
    if (id !== run.id) history.replaceState(history.state, '', address(`runs/${run.id}`, query)); // Its last digits may fit others later.
    if (!answer.unreadable) log ??= main.appendChild(new Log(run.id, earlier?.attempt).element);
    tree ??= showTree(relatives, run.id, run.by);
    patch(rest, el('div', { className: 'halves' }, details(answer), el('div', {}, values(answer))));
    return [
      heading(title(run), [badge(run.state), el('span', { className: 'note' }, run.call ? 'call ' : 'run ', el('code', {}, short(run.id)))],
        isActive(run) ? cancelJob('run', run.id, run.by, live.refresh) : retryRun(run), copyLink()),
      warning(answer.doubt, 'A part of this run cannot be shown now. '),
      run.waits ? waiting(run.waits, run.reason) : outcome(answer),
      attempts(answer, earlier),
      earlier && earlier.state !== 'ok' && failure('attempt-failure', `attempt ${earlier.attempt}`, asRun(run, earlier), answer.attempt_error),
    ];
  }, pause);
}

// title returns the function of a run, or its command with the start of the arguments.
function title(run) {
  const args = (functionOf(run) === 'run' && run.summary) || '';
  return `${target(run)} ${args.length > maxTitle ? `${args.slice(0, maxTitle).toWellFormed()}…` : args}`.trim();
}

// waiting says why a queued run has not begun, and links to the cause.
function waiting({ cause, text, run, batch, pool, until }, reason) {
  return card('waits', 'Why it waits', undefined, el('p', { className: 'verdict' }, el('bdi', {}, sentence(text))), facts({
    Detail: cause === 'hold' ? undefined : reason,
    'Waits for': run && link(`explain/${run}`, {}, el('code', {}, short(run))),
    Batch: batch && link(`batches/${batch}`, {}, el('code', {}, short(batch))),
    Pool: pool && me.cluster && poolLink(poolOf(pool)),
    Due: time(until),
  }));
}

// outcome says why a run has not succeeded.
function outcome({ run, error = {}, explanation: x }) {
  if (run.state === 'canceled') {
    const own = { outcome: run.state, canceller: run.canceller, reason: run.reason, time: run.ended };
    return card('stopped-by', 'Who stopped it', undefined, explanation(x?.canceller ? x : own, 'this run'),
      !x?.path?.length && run.begun && note('The path of the cancel is not available.'),
      error.stack && [el('h3', {}, 'Where it was'), block(error.stack, 'Traceback')]);
  }
  if (run.state === 'unknown') return silence(run.node, 'The run may go on', run.settles_at);
  if (run.state === 'ok' || isActive(run)) return warning(run.reason);
  return failure('failure', 'it', run, error);
}

// failure shows the error of a run or an attempt, which subject names.
function failure(id, subject, run, error = {}) {
  const [first, ...more] = withoutSource(run, error.message ?? run.reason ?? '').split('\n');
  const isLong = first.length > 300;
  return card(id, `Why ${subject} ${{ deadline: 'timed out', lost: 'was lost', canceled: 'was stopped' }[run.state] ?? 'failed'}`, undefined,
    el('p', { className: 'verdict' }, error.type && [name(error.type, { className: 'error' }), ': '], el('bdi', {}, clean(isLong ? `${first.slice(0, 300)}…` : first))),
    (isLong || more.some(Boolean)) && block((isLong ? [first, ...more] : more).join('\n'), 'Whole message'),
    error.stack && block(error.stack, 'Traceback'));
}

const asRun = (run, a) => ({ ...a, actor: { ...run.actor, node: a.node } });

// attempts lists the attempts of a run that has had several. The page has the error and the log of shown.
function attempts({ run, unreadable }, shown = run) {
  const columns = { id: 'Attempt', by: 'Node', command: 'State', took: 'Duration', action: 'Error and log' };
  const isPast = run.attempts?.some((a) => a.attempt === (run.attempt ?? 1));
  return run.attempts && card('attempts', 'Attempts', undefined, table(columns, isPast ? run.attempts : [...run.attempts, run], (a) => [
    String(a.attempt),
    String(a.attempt),
    a.node?.name && machineLink(a.node.name),
    [badge(a !== run && a.state === 'ok' ? 'snoozed' : a.state), ' ', name(withoutSource(asRun(run, a), a.reason ?? ''), { className: 'note' })],
    took(a),
    !unreadable && [
      a === shown ? el('span', { className: 'note' }, 'Shown') : link(`runs/${run.id}`, a === run ? {} : { attempt: a.attempt }, 'Show'),
      a.begun && [' · ', el('a', { href: address(`dashboard/runs/${run.id}/log.txt`, { attempt: a.attempt }), download: '' }, 'Save')],
    ],
  ]));
}

function details({ run, trace, trace_url: traceURL = '', retried_as: retriedAs }) {
  const traceID = trace && el('code', {}, trace);
  const filter = (key, text) => link('runs', { q: runFilter({ [key]: text }) }, name(text));
  const page = (section, id) => id && link(`${section}/${id}`, {}, el('code', {}, short(id)));
  return card('run-facts', 'Details', undefined, facts({
    Command: me.cluster ? link('pools', { name: poolOf(run.actor.name), function: functionOf(run) }, name(target(run))) : name(target(run)),
    Node: run.actor.node?.name && machineLink(run.actor.node.name),
    Progress: run.progress && name(progress(run)),
    Attempt: attempt(run),
    [run.call ? 'Caller' : 'Owner']: filter('by', run.by),
    Label: run.label && filter('label', run.label),
    Batch: page('batches', run.batch),
    Repeats: page('runs', run.repeats),
    'Retried as': page('runs', retriedAs),
    'Started by': page('explain', run.parent),
    After: run.after?.startsWith('00000000-0000-f1') ? 'a list of runs' : page('explain', run.after), // A list has no page.
    Schedule: run.schedule && scheduleLink({ name: run.schedule, owner: run.by.split('/')[0] }),
    Unique: run.unique && name(run.unique),
    Group: run.group && filter('group', run.group),
    Priority: run.priority && String(run.priority),
    Requested: time(run.since),
    Due: time(run.not_before),
    Expires: !run.begun && time(run.expires),
    Waited: run.begun && duration(Date.parse(run.begun) - Date.parse(run.since)),
    Duration: took(run),
    Ended: time(run.ended),
    'Exit status': run.exit_status?.toString(),
    Trace: /^https?:\/\//.test(traceURL) ? el('a', { href: traceURL, target: '_blank', rel: 'noreferrer' }, traceID) : traceID,
    Id: el('code', {}, run.id),
  }), isActive(run) && withoutActions(run.id));
}

// values shows the arguments and the result.
function values(answer) {
  if (answer.unreadable) return card('unreadable', 'Arguments, result and log', undefined, note(sentence(answer.unreadable)));
  const part = (member, title, gone) => {
    const [json, isCut] = [answer[member], answer[`${member}_cut`]];
    const save = json && el('div', { className: 'tools' }, el('a', { href: address(`dashboard/runs/${answer.run.id}/${member}.json`), download: '' }, 'Save'));
    return (json || answer[`${member}_gone`]) && card(member, title, save,
      json ? block(indented(json), title) : gone, isCut && note('This is only the start. Save gets all of it.'));
  };
  const { summary } = answer.run;
  return [
    part('arguments', 'Arguments', [summary && block(summary, 'Start of the arguments'), warning(summary ? 'Only their start is kept' : 'The arguments are not kept')]),
    part('result', 'Result', warning('The result is no longer kept')),
  ];
}
