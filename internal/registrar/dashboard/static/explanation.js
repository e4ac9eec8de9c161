// Says who stopped something, and whom else the cancel reached.

import { el, name } from './dom.js';
import { facts, link, time } from './parts.js';
import { clean, count, endpointName, precise, short, who, words } from './text.js';

const maxSteps = 100;

// explanation returns the elements that show x. what names its subject, if x does not.
export function explanation(x, what) {
  const reason = x.cause || x.reason;
  return [
    el('p', { className: 'verdict' }, verdict(x, what ? name(what) : subject(x))),
    reason && el('blockquote', { dir: 'auto', className: x.canceller ? 'canceled' : '' }, clean(reason)),
    x.path?.length > 0 && [el('h3', {}, x.actors ? `Reached ${count(x.actors, 'actor')} and ${count(x.contexts ?? 0, 'job')}` : 'Path of the cancel'), path(steps(x), callers(x))],
    details(x, !what),
  ];
}

// subject returns what x is about. It names an actor alone only if that is meant, and not just its work.
function subject(x) {
  const step = !x.actor && x.path?.[0];
  const actor = step ? step.actor : x.actor;
  if (!actor) return 'the work';
  if (callers(x).has(actor.uuid)) return ['work of ', name(actor.name)];
  const isWhole = step ? !step.context : x.of === 'actor';
  return [!isWhole && 'work at ', name(who(actor))];
}

// callers returns the ids in x that stand for requests, runs or other callers, by the rule of internal/journal/text.go.
function callers(x) {
  const all = x.path ?? [];
  const ids = new Set(all.filter((s) => s.told).map((s) => s.actor.uuid));
  const want = ids.size - (x.actors ?? 0);
  for (const s of all) {
    if (s.opener) ids.delete(s.by.uuid);
    else if (s.context || s.tasks) ids.delete(s.actor.uuid);
  }
  const isExact = ids.size === want;
  for (const s of all) if (want <= 0 || (!isExact && !s.opener)) ids.delete(s.actor.uuid);
  for (const s of all) if (s.by_run) ids.add(s.by.uuid);
  return ids.add(x.of === 'run' ? x.id : x.job);
}

const nameIn = (x, actor) => name(callers(x).has(actor.uuid) ? actor.name : who(actor));

// The verdicts for the outcomes that no cancel has caused.
const verdicts = {
  running: 'It is running. Nobody has canceled it.', queued: 'It is waiting.', ok: 'It succeeded.', unknown: 'Its outcome is unknown.',
  asked: 'It asked others to end.', told: 'It was told of a cancel.',
};

// verdict says who stopped what.
function verdict(x, what) {
  if (Object.hasOwn(verdicts, x.outcome)) return verdicts[x.outcome];
  if (!x.canceller || x.outcome === 'lost') return `It ended: ${words(x.outcome)}.`;
  const first = x.origin && x.origin.uuid !== x.canceller.uuid ? x.origin : x.canceller;
  return [name(who(first), { className: 'canceller' }), ' canceled ', what, first !== x.canceller && [', which ', nameIn(x, x.canceller), ' passed on'], '.'];
}

// details lists the facts of x, and with aboutWork also those of its subject.
function details(x, aboutWork) {
  const code = (text) => text && el('code', {}, text);
  const isLinked = /^https?:\/\//.test(x.trace_url ?? '');
  return facts({
    When: time(x.time),
    ...(aboutWork && { Job: code(x.job), Endpoint: x.endpoint && name(endpointName(x.endpoint)), 'Started by': x.opener && nameIn(x, x.opener) }),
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
    return [{ depth: 0, by: step.for, actor, isRelay: true, isRun: step.by_run }, moved];
  });
}

// path lists the actors that a cancel reached, each below the one that passed it on.
function path(steps, callerIDs) {
  const list = el('ol', { className: 'path' });
  for (const s of steps.slice(0, maxSteps)) {
    if (s.depth === 0) list.append(el('li', { className: 'root' }, name(who(s.by))));
    const item = el('li', {},
      el('span', { className: 'who' }, callerIDs.has(s.actor.uuid) ? [role(s), name(s.actor.name)] : name(who(s.actor)),
        s.endpoint ? el('span', { className: 'note', textContent: ` ${clean(endpointName(s.endpoint))}` }) : ''),
      el('span', { className: 'number', textContent: s.told ? `+${precise(s.after_ms ?? 0)}` : '' }),
      el('span', { className: 'note', textContent: fate(s) }));
    item.style.setProperty('--depth', Math.min(s.depth + 1, 12));
    list.append(item);
  }
  if (steps.length > maxSteps) list.append(el('li', { className: 'note', textContent: `and ${steps.length - maxSteps} more` }));
  return list;
}

// role returns the words before the name in a step that reached no actor.
const role = (s) => !s.isRun && (s.opener ? 'caller ' : 'work of ');

// fate says what happened to an actor or context after the cancel.
function fate(s) {
  if (s.isRelay) return 'passed it on';
  const canceled = s.context ? 'job canceled' : 'canceled';
  const parts = [s.told ? (s.opener ? 'told' : canceled) : 'asked'];
  if (!s.told && s.answer) parts.push(words(s.answer));
  if (s.tasks) parts.push(`with ${count(s.tasks, 'task')}`);
  if (s.outcome) parts.push(`ended after ${precise(s.ended_ms ?? 0)}`);
  if (s.ignored) parts.push(`${count(s.ignored, 'endpoint')} ignored it`);
  if (s.given_up_ms) parts.push(`given up after ${precise(s.given_up_ms)}`);
  for (const rung of s.process ?? []) parts.push(`process ${words(rung.what)} ${precise(rung.ms)}`);
  return parts.join(', ');
}
