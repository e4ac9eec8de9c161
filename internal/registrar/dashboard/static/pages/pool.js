// The pools of one name, or one of their functions: how many jobs end, fail and wait, what runs, and the workers on each node.

import { showCallers } from '../callers.js';
import { el, name } from '../dom.js';
import { explain } from '../explain.js';
import { Live, since } from '../live.js';
import { button, card, copyLink, figures, heading, link, note, table, warning } from '../parts.js';
import { plot } from '../plot.js';
import { longestWait, poolLink, troubles, warnings } from '../pools.js';
import { functionOf, showRuns } from '../runs.js';
import { bytes, count, duration, number, poolName, short } from '../text.js';

const maxSquares = 64;
const maxJobs = 200;

// Upper ends of plots, whose halves are round, too.
const depths = [0, 1, 2, 3, 4, 5, 6].flatMap((power) => [2, 4, 10].map((n) => n * 10 ** power));
const waits = [2, 10, 30, 60, 120, 600, 1800, 3600, 7200, 21_600, 86_400, 172_800, 691_200];

const seconds = (s) => (s ? duration(1000 * s) : '0');

export function show(main, { name: wanted, function: f }) {
  const content = el('div', { id: 'pool' });
  main.append(heading([poolName(wanted), f].filter(Boolean).join('/'), undefined, f && link('pools', { name: wanted }, 'Show its pool'), copyLink()), content);
  new Live(content, 'v1/pools', { name: wanted, function: f, history: true }, (answer) => {
    const [pool] = answer.pools;
    if (!pool) return [warnings(answer), card('none', 'No pool', undefined, note('No pool has this name now, and no run waits for one.'))];
    return [warnings(answer), warning(troubles(pool)), f ? aboutFunction(pool, f) : aboutPool(pool)];
  });
  showCallers(main, wanted, f);
  showRuns(main, { pool: poolName(wanted), function: f });
}

function aboutPool(pool) {
  const history = pool.history ?? [];
  return [
    figures(['busy', `${number(pool.busy)} of ${number(pool.workers)}`, 'workers busy'], ['running', number(pool.running), 'running'],
      ['waiting', number(pool.waiting), 'waiting'], pool.queue?.later > 0 && ['later', number(pool.queue.later), 'not due'],
      pool.wait_seconds > 0 && ['longest', longestWait(pool), 'longest wait']),
    blocked(pool.queue),
    el('div', { className: 'halves', data: { key: 'plots' } }, rates(history),
      card('depth', 'Jobs that wait', undefined, plot(history, 'waiting', depths, number)),
      card('wait', 'Longest wait', undefined, plot(history, 'wait_seconds', waits, seconds))),
    functions(pool),
    jobs(pool.jobs ?? []),
    pool.nodes?.length > 0 && card('workers', 'Workers', undefined, el('ul', { id: 'pool-list' }, pool.nodes.map(workers))),
  ];
}

function aboutFunction(pool, f) {
  const history = pool.history ?? [];
  const hour = pool.functions?.find((other) => other.name === f);
  const running = (pool.jobs ?? []).filter((job) => functionOf(job) === f);
  return [
    warning(!hour && running.length === 0 && 'This pool reports no function of that name'),
    figures(['running', number(running.length), 'running'], ['ended', number(hour?.ended), 'ended in a worker in the last hour'], ['failed', number(hour?.failed), 'of them failed']),
    el('div', { className: 'halves', data: { key: 'plots' } }, rates(history),
      hour?.run_wait_seconds !== undefined && card('run-wait', 'Mean wait of its runs', undefined, plot(history, 'run_wait_seconds', waits, seconds)),
      card('wait', 'Longest wait in its pool', undefined, plot(history, 'wait_seconds', waits, seconds))),
    jobs(running),
  ];
}

// rates plots how many jobs end and fail. A sample counts those since the one before.
function rates(history) {
  const samples = history.map((s, i) => {
    const minutes = Math.max(10_000, i > 0 ? Date.parse(s.time) - Date.parse(history[i - 1].time) : 0) / 60_000;
    return { time: s.time, ended: Math.round(s.ended / minutes), failed: Math.round(s.failed / minutes) };
  });
  return [card('rate', 'Jobs per minute', undefined, plot(samples, 'ended', depths, number)), card('failure-rate', 'Failures per minute', undefined, plot(samples, 'failed', depths, number))];
}

function functions(pool) {
  const columns = { command: 'Function', running: 'Ended', waiting: 'Failed', cpu: 'Mean wait of runs' };
  const figure = (text, what) => [text, el('span', { className: 'narrow' }, ` ${what}`)];
  return pool.functions && card('functions', 'Functions in the last hour', undefined, table(columns, pool.functions, (f) => [
    f.name, poolLink(pool.name, f.name), figure(number(f.ended), 'ended'), figure(number(f.failed), 'failed'), f.run_wait_seconds !== undefined && figure(seconds(f.run_wait_seconds), 'wait'),
  ]));
}

// blocked says how many queued runs wait for more than a worker.
function blocked(queue) {
  const n = queue ? queue.waiting - queue.ready - queue.held - (queue.later ?? 0) : 0;
  return n > 0 && el('p', { id: 'blocked', className: 'note' }, `${count(n, 'queued run')} ${n === 1 ? 'waits for its' : 'wait for their'} group or batch.`);
}

function jobs(all) {
  const columns = { id: 'Job', command: 'Node', by: 'Owner', took: 'Running for', cpu: 'Processor time', memory: 'Memory' };
  const figure = (job, text, what) => [text ?? '–', text && job.shared && '*', el('span', { className: 'narrow' }, ` ${what}`)];
  const row = (job) => [
    job.context,
    link(`${job.run ? 'runs' : 'explain'}/${job.job}`, {}, el('code', {}, short(job.job))),
    name(job.node), name(job.by), duration(since(job.since)),
    figure(job, job.cpu_seconds === undefined ? undefined : duration(1000 * job.cpu_seconds), 'processor'),
    figure(job, job.memory_bytes === undefined ? undefined : bytes(job.memory_bytes), 'memory'),
  ];
  return card('jobs', 'Running jobs', undefined, all.length > 0 ? table(columns, all.slice(0, maxJobs), row) : note('No job runs now.'),
    all.some((job) => job.shared) && note('* This is the figure of a worker that runs other jobs, too.'),
    all.length > maxJobs && note(`These are the oldest ${maxJobs}.`));
}

// workers shows the pool on one node, with a square for each worker.
function workers(p) {
  const squares = ['busy', 'idle', 'starting', 'ending'].flatMap((state) => Array(Math.min(p[state] ?? 0, maxSquares)).fill(state));
  while (squares.length < Math.min(p.workers, maxSquares)) squares.push('none'); // Not started yet, or stopped.
  const parts = [
    p.down ? (p.reason ?? 'no working worker') : `${number(p.busy)} of ${count(p.workers, 'worker')} busy`,
    p.concurrency > 1 && !p.down && `${number(p.running)} of ${count(p.workers * p.concurrency, 'job')} running`,
    p.failed && `${count(p.failed, 'worker')} failed`,
  ];
  return el('li', { className: p.down ? 'down' : '', data: { key: p.actor.uuid } },
    button(name(p.actor.node.name), () => explain(p.actor.uuid, p.actor, { state: 'up' }), 'link'),
    el('span', { className: 'workers' }, squares.slice(0, maxSquares).map((className) => el('i', { className }))),
    name(parts.filter(Boolean).join(', '), { className: 'note' }));
}
