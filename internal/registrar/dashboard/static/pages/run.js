// One run: who stopped it or why it failed, then its arguments, result and log.

import { cancelJob, withoutActions } from '../actions.js';
import { address } from '../api.js';
import { el, name } from '../dom.js';
import { explanation } from '../explanation.js';
import { Live, me } from '../live.js';
import { Log } from '../log.js';
import { block, card, copyLink, facts, heading, link, note, silence, table, time, warning } from '../parts.js';
import { attempt, badge, isActive, progress, target, took, withoutSource } from '../runs.js';
import { clean, duration, indented, sentence, short } from '../text.js';

export function show(main, query, id) {
  const top = main.appendChild(el('div', { id: 'run' }, heading('Run')));
  let log;
  let askedSinceEnd = 0; // The path of a cancel may arrive after the end.
  const pause = ({ run, doubt }) => (isActive(run) ? 1000 : doubt || ++askedSinceEnd < 3 ? 2000 : Infinity);
  const live = new Live(top, `dashboard/runs/${id}`, {}, (answer) => {
    const { run } = answer;
    if (id !== run.id) history.replaceState(null, '', address(`runs/${run.id}`)); // Its last digits may fit others later.
    if (!answer.unreadable) log ??= main.appendChild(new Log(run.id).element);
    return [
      heading(`Run ${short(run.id)}`, badge(run.state), isActive(run) && cancelJob('run', run.id, run.by, live.refresh), copyLink()),
      warning(answer.doubt, 'A part of this run cannot be shown now. '),
      outcome(answer),
      attempts(answer),
      el('div', { className: 'halves', data: { key: 'halves' } }, details(run), el('div', {}, values(answer))),
    ];
  }, pause);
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
  const [first, ...more] = withoutSource(run, error.message ?? run.reason ?? '').split('\n');
  const isLong = first.length > 300;
  return card('failure', { deadline: 'Why it timed out', lost: 'Why it was lost' }[run.state] ?? 'Why it failed', undefined,
    el('p', { className: 'verdict' }, error.type && [name(error.type, { className: 'error' }), ': '], el('bdi', {}, clean(isLong ? `${first.slice(0, 300)}…` : first))),
    (isLong || more.some(Boolean)) && block((isLong ? [first, ...more] : more).join('\n'), 'Whole message'),
    error.stack && block(error.stack, 'Traceback'));
}

// attempts lists the earlier attempts of a run.
function attempts({ run, unreadable }) {
  const columns = { id: 'Attempt', by: 'Node', command: 'End', took: 'Duration', age: 'Log' };
  return run.attempts && card('attempts', 'Earlier attempts', undefined, table(columns, run.attempts, (a) => [
    String(a.attempt),
    String(a.attempt),
    name(a.node?.name),
    [badge(a.state), ' ', name(a.reason, { className: 'note' })],
    took(a),
    !unreadable && el('a', { href: address(`dashboard/runs/${run.id}/log.txt`, { attempt: a.attempt }), download: '' }, 'Save'),
  ]));
}

function details(run) {
  const filter = (key, text) => link('runs', { q: `${key}:"${text}"` }, name(text));
  const page = (section, id) => id && link(`${section}/${id}`, {}, el('code', {}, short(id)));
  return card('run-facts', 'Details', undefined, facts({
    Command: me.cluster ? link('pools', { name: run.actor.name.replace(/^entity:([^:]*):.*/, 'kind:$1') }, name(target(run))) : name(target(run)),
    Node: run.actor.node?.name && name(run.actor.node.name),
    Progress: run.progress && name(progress(run)),
    Attempt: attempt(run),
    Owner: filter('by', run.by),
    Label: run.label && (run.label.includes('"') ? name(run.label) : filter('label', run.label)),
    Batch: page('batches', run.batch),
    Repeats: page('runs', run.repeats),
    'Started by': run.parent && link('runs', { q: `tree:${run.parent}` }, el('code', {}, short(run.parent))),
    Tree: link('runs', { q: `tree:${run.id}` }, 'Runs that it has started'),
    After: run.after && el('code', {}, short(run.after)),
    Schedule: run.schedule && name(run.schedule),
    Unique: run.unique && name(run.unique),
    Group: run.group && name(run.group),
    Priority: run.priority && String(run.priority),
    Requested: time(run.since),
    Due: time(run.not_before),
    Expires: !run.begun && time(run.expires),
    Waited: run.begun && duration(Date.parse(run.begun) - Date.parse(run.since)),
    Duration: took(run),
    Ended: time(run.ended),
    'Exit status': run.exit_status?.toString(),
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
