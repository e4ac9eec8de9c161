// Says who stopped something, and whom else the cancel reached.

import { el, name } from './dom.js';
import { facts, link, time } from './parts.js';
import { clean, count, precise, short, who, words } from './text.js';

const maxSteps = 100;

// explanation returns the elements that show x. what names its subject, if x does not.
export function explanation(x, what) {
  const reason = x.cause || x.reason;
  return [
    el('p', { className: 'verdict' }, verdict(x, what ?? (x.actor ? who(x.actor) : 'It'))),
    reason && el('blockquote', { dir: 'auto', className: x.canceller ? 'canceled' : '' }, clean(reason)),
    x.path?.length > 0 && [el('h3', {}, x.actors ? `Reached ${count(x.actors, 'actor')} and ${count(x.contexts ?? 0, 'job')}` : 'Path of the cancel'), path(steps(x))],
    details(x, !what),
  ];
}

// verdict says who stopped what.
function verdict(x, what) {
  if (x.outcome === 'running') return 'It is running. Nobody has canceled it.';
  if (x.outcome === 'unknown') return 'It is unknown whether it has ended.';
  if (!x.canceller || x.outcome === 'lost') return [name(what), x.outcome === 'ok' ? ' succeeded.' : ` ended: ${words(x.outcome)}.`];
  const first = x.origin && x.origin.uuid !== x.canceller.uuid ? x.origin : x.canceller;
  return [
    name(who(first), { className: 'canceller' }), ' canceled ', name(x.of === 'cancel' && x.path?.length ? who(x.path[0].actor) : what),
    first !== x.canceller && [', which ', name(who(x.canceller)), ' passed on'], '.',
  ];
}

// details lists the facts of x, and with aboutWork also those of its subject.
function details(x, aboutWork) {
  const code = (text) => text && el('code', {}, text);
  const isLinked = /^https?:\/\//.test(x.trace_url ?? '');
  return facts({
    When: time(x.time),
    ...(aboutWork && { Job: code(x.job), Endpoint: x.endpoint && name(x.endpoint), 'Started by': x.opener && name(who(x.opener)) }),
    Cancel: code(x.wave),
    Trace: isLinked ? el('a', { href: x.trace_url, target: '_blank', rel: 'noreferrer' }, code(x.trace)) : code(x.trace),
    'All cancels': x.cancels?.map((c) => el('p', {}, name(who(c.canceller)), c.reason && [': ', name(c.reason)])),
    'Other cancels': x.others?.slice(0, maxSteps).map((id) => [link(`explain/${id}`, {}, short(id)), ' ']),
  });
}

// steps returns the path of x, with a step from the first canceller to each sender that has only passed the cancel on.
function steps(x) {
  let shift = 0;
  return x.path.flatMap((step) => {
    if (step.depth === 0) shift = step.for ? 1 : 0;
    const moved = { ...step, depth: step.depth + shift };
    if (!step.for) return [moved];
    const actor = step.by_run ? { ...step.by, name: `run ${short(step.by.uuid)}` } : step.by;
    return [{ depth: 0, by: step.for, actor, isRelay: true }, moved];
  });
}

// path lists the actors that a cancel reached, each below the one that passed it on.
function path(steps) {
  const list = el('ol', { className: 'path' });
  for (const s of steps.slice(0, maxSteps)) {
    if (s.depth === 0) list.append(el('li', { className: 'root' }, name(who(s.by))));
    const item = el('li', {},
      el('span', { className: 'who' }, name(who(s.actor)), s.endpoint ? el('span', { className: 'note', textContent: ` ${clean(s.endpoint)}` }) : ''),
      el('span', { className: 'number', textContent: s.told ? `+${precise(s.after_ms ?? 0)}` : '' }),
      el('span', { className: 'note', textContent: fate(s) }));
    item.style.setProperty('--depth', Math.min(s.depth + 1, 12));
    list.append(item);
  }
  if (steps.length > maxSteps) list.append(el('li', { className: 'note', textContent: `and ${steps.length - maxSteps} more` }));
  return list;
}

// fate says what happened to an actor or context after the cancel.
function fate(s) {
  if (s.isRelay) return 'passed it on';
  const parts = [s.told ? (s.opener ? 'told' : 'canceled') : 'asked'];
  if (!s.told && s.answer) parts.push(words(s.answer));
  if (s.tasks) parts.push(`with ${count(s.tasks, 'task')}`);
  if (s.outcome) parts.push(`ended after ${precise(s.ended_ms ?? 0)}`);
  if (s.ignored) parts.push(`${count(s.ignored, 'endpoint')} ignored it`);
  if (s.given_up_ms) parts.push(`given up after ${precise(s.given_up_ms)}`);
  for (const rung of s.process ?? []) parts.push(`process ${words(rung.what)} ${precise(rung.ms)}`);
  return parts.join(', ');
}
