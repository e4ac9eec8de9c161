// Pools, Go actors, kinds of entities and topics with their queues, as lists show them.

import { el, name } from './dom.js';
import { link, silence, table, warning } from './parts.js';
import { clean, count, duration, number, poolName, withPlainNames } from './text.js';

const maxSilent = 5; // So many nodes with unknown runs get a warning each.

const goTypes = { actor: 'Go actor', entity: 'Entities', topic: 'Topic' };

// typeName says what does the work of a name. isGo reports whether that has no workers.
export const typeName = (pool) => goTypes[pool.type] ?? 'Pool';
export const isGo = (pool) => pool.type in goTypes;

// known returns a figure, or a dash if it is unknown.
export const known = (n, format = number) => (n === undefined || n === false ? '–' : format(n));

// runningOf returns how many jobs run, or false if that is unknown or has no meaning.
export const runningOf = (pool) => !pool.uncounted && pool.type !== 'topic' && pool.running;

// waitingOf returns how many jobs wait, or false if all that is known is that the queue has none.
export const waitingOf = (pool) => (!pool.uncounted || pool.waiting > 0) && pool.waiting;

// took returns the duration of jobs, which may be far below a millisecond.
export function took(s) {
  if (s === 0) return '<1 µs';
  if (s < 0.001) return `${Number((1e6 * s).toPrecision(3))} µs`;
  return s < 0.01 ? `${Number((1000 * s).toFixed(1))} ms` : duration(1000 * s);
}

// troubles returns what keeps a pool from working.
export function troubles(pool) {
  const [nodes, queue] = [pool.nodes ?? [], pool.queue ?? {}];
  const down = nodes.filter((p) => p.down);
  const full = down.filter((p) => p.reason).length;
  return [
    nodes.length === 0 && !queue.actors && (!isGo(pool) || queue.waiting > 0) && (isGo(pool) ? 'no actor' : 'no pool'),
    down.length > full && `no working worker on ${count(down.length - full, 'node')}`,
    full > 0 && `cannot store files on ${count(full, 'node')}`,
    queue.unknown && count(queue.unknown, 'unknown run'),
    queue.held && `${number(queue.held)} on hold`,
    queue.unserved && `runs wait for another pool: ${clean(withPlainNames(queue.unserved.join('; ')))}`,
    queue.failing && `failing on ${clean(queue.failing.join(', '))}`,
  ].filter(Boolean).join(', ');
}

// warnings returns what is wrong with the queue or with the figures of all pools.
export function warnings(answer) {
  const percent = answer.queue_max_bytes ? Math.floor((100 * (answer.queue_bytes ?? 0)) / answer.queue_max_bytes) : 0;
  return [
    warning(answer.queue_error, 'The number of queued runs is unknown. '),
    answer.queue_hold && el('p', { className: 'warning' }, `Runs are on hold, because ${clean(answer.queue_hold)}. `,
      'Cancel those that have run already. An admin lets the others begin with ', el('code', {}, 'tandem queue release')),
    warning(percent >= 90 && `The queue is ${percent} % full`),
    warning(!answer.queue_lasts && answer.pools.some((p) => p.queue?.waiting) && 'Queued runs end with the last registrar, because the queue has no lasting storage'),
    warning(answer.silent?.length > 0 && `The figures lack ${count(answer.silent.length, 'silent node')}, such as ${answer.silent[0].name}`),
    ...(answer.unknown ?? []).toSorted((a, b) => b.behind - a.behind).slice(0, maxSilent).map((n) => silence(n.node,
      `It has ${count(n.runs, 'unknown run')}${n.behind ? `, and holds up ${count(n.behind, 'queued run')}` : ''}`, n.settles_at)),
    warning(answer.unknown?.length > maxSilent && `Runs are also unknown on ${count(answer.unknown.length - maxSilent, 'more node')}`),
  ];
}

// longestWait says for how long the oldest job of a pool has waited.
export const longestWait = (pool) => (pool.wait_seconds ? duration(1000 * pool.wait_seconds) : '');

// poolLink returns the link to the page of a pool, or to that of one of its functions.
export const poolLink = (pool, f) => link('pools', { name: pool, function: f }, name([poolName(pool), f].filter(Boolean).join('/')));

// poolTable lists pools. plot returns the content of a further column, if it is given.
export function poolTable(pools, plot) {
  const columns = {
    command: 'Name', bar: pools.some(isGo) ? 'Type or busy workers' : 'Busy workers', running: 'Running', waiting: 'Waiting', took: 'Longest wait',
    ...(plot && { ended: 'Ended in 1 h', failed: 'Failed in 1 h', spark: 'Waiting, last hour' }),
  };
  const figure = (n, what) => [known(n), el('span', { className: 'narrow' }, ` ${what}`)];
  return table(columns, pools, (pool) => [
    pool.name,
    [poolLink(pool.name), ' ', name(troubles(pool), { className: 'error' })],
    isGo(pool) ? el('span', { className: 'note' }, typeName(pool)) : pool.workers > 0 && [
      el('span', { className: 'progress' }, el('i', { data: { state: 'running' }, style: { width: `${(100 * (pool.busy ?? 0)) / pool.workers}%` } })),
      el('span', { className: 'note' }, `${number(pool.busy)} of ${number(pool.workers)}`),
    ],
    figure(runningOf(pool), 'running'), figure(waitingOf(pool), 'waiting'), longestWait(pool),
    figure(pool.last_hour?.ended, 'ended'), figure(pool.last_hour?.failed, 'failed'), plot?.(pool),
  ]);
}
