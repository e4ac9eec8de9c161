// The pools, Go actors or entities of one name, one of their functions, or a topic: how many jobs end, fail and wait, how long
// they take, what runs, and the workers on each node.

import { showCallers } from '../callers.js';
import { el, name } from '../dom.js';
import { explain } from '../explain.js';
import { Live, since } from '../live.js';
import { button, card, copyLink, figures, heading, link, note, table, warning } from '../parts.js';
import { plot } from '../plot.js';
import { isGo, known, longestWait, poolLink, runningOf, took, troubles, waitingOf, warnings } from '../pools.js';
import { functionOf, showRuns } from '../runs.js';
import { bytes, count, duration, isTopic, number, poolName, poolOf, short } from '../text.js';

const maxSquares = 64;
const maxJobs = 200;

// Upper ends of plots, whose halves are round, too.
const depths = [0, 1, 2, 3, 4, 5, 6].flatMap((power) => [2, 4, 10].map((n) => n * 10 ** power));
const waits = [2, 10, 30, 60, 120, 600, 1800, 3600, 7200, 21_600, 86_400, 172_800, 691_200];
const times = [...[0.00001, 0.0001, 0.001, 0.01, 0.1].flatMap((unit) => [2, 4, 10].map((n) => n * unit)), ...waits];

const seconds = (s) => (s ? duration(1000 * s) : '0');

export function show(main, { name: asked, function: f }) {
  const wanted = poolOf(asked);
  main.append(heading([poolName(wanted), f].filter(Boolean).join('/'), undefined, f && link('pools', { name: wanted }, 'Show all functions'), copyLink()));
  showWork(main, wanted, f, card('none', 'No pool', undefined, note('No pool or actor has this name now, and no run waits for one.')));
  if (isTopic(wanted)) return;
  showCallers(main, wanted, f);
  showRuns(main, { pool: poolName(wanted), function: f });
}

// showWork adds the figures and plots of a name to parent, or those of its function f. none stands for a name without any.
export function showWork(parent, wanted, f, none) {
  new Live(parent.appendChild(el('div', { id: 'pool' })), 'v1/pools', { name: wanted, function: f, history: true }, (answer) => {
    const [pool] = answer.pools;
    if (!pool) return [warnings(answer), none?.cloneNode(true)];
    return [warnings(answer), warning(troubles(pool)), warning(doubt(pool)), f ? aboutFunction(pool, f) : aboutPool(pool)];
  });
}

// doubt says why figures are missing or too low.
function doubt(pool) {
  const why = 'Such a node does not answer, or has too many names';
  if (pool.uncounted) return `No node with this name reports its work, so only queued runs are known. ${why}`;
  return pool.partial && `A node with this name does not report its work, so the figures may be too low. ${why}`;
}

// What the page calls the work of a topic, and of all else.
const topicWords = { rate: 'Values per minute', failures: 'Missed per minute', depth: 'Values that wait', ended: 'values in the last hour', failed: 'of them missed' };
const jobWords = { rate: 'Jobs per minute', failures: 'Failures per minute', depth: 'Jobs that wait', ended: 'ended in the last hour', failed: 'of them failed' };
const abouts = {
  actor: 'Its jobs are the calls, tasks, messages and attempts of runs of all Go actors with this name.',
  entity: 'Its jobs are the calls, tasks, messages and attempts of runs of all entities of this kind.',
  topic: 'Each value of this topic counts once for every subscription that it is for.',
};

// sums returns the figures for the jobs of the last hour.
const sums = (hour, words) => [
  ['ended', known(hour?.ended), words.ended], ['failed', known(hour?.failed), words.failed],
  hour?.mean_seconds !== undefined && ['mean', took(hour.mean_seconds), 'mean duration'],
];

function aboutPool(pool) {
  const history = pool.history ?? [];
  const isOfTopic = pool.type === 'topic';
  const words = isOfTopic ? topicWords : jobWords;
  return [
    isGo(pool) && el('p', { id: 'type', className: 'note' }, abouts[pool.type]),
    figures(pool.nodes?.length > 0 && ['busy', `${number(pool.busy)} of ${number(pool.workers)}`, 'workers busy'], !isOfTopic && ['running', known(runningOf(pool)), 'running'],
      ['waiting', known(waitingOf(pool)), pool.uncounted && pool.waiting > 0 ? 'waiting in the queue' : 'waiting'], pool.queue?.later > 0 && ['later', number(pool.queue.later), 'not due'],
      pool.wait_seconds > 0 && ['longest', longestWait(pool), 'longest wait'], ...sums(pool.last_hour, words)),
    blocked(pool.queue),
    el('div', { className: 'halves', data: { key: 'plots' } }, rates(history, words),
      history.length > 0 && card('depth', words.depth, undefined, plot(history, 'waiting', depths, number)),
      !isOfTopic && plotOf('wait', 'Longest wait', history, 'wait_seconds', waits, seconds), durations(history)),
    functions(pool),
    runningOf(pool) !== false && jobs(pool, pool.jobs ?? []),
    pool.nodes?.length > 0 && card('workers', 'Workers', undefined, el('ul', { id: 'pool-list' }, pool.nodes.map(workers))),
  ];
}

function aboutFunction(pool, f) {
  const history = pool.history ?? [];
  const listed = pool.functions?.find((other) => other.name === f);
  const running = (pool.jobs ?? []).filter((job) => functionOf(job) === f);
  const isWhole = !pool.uncounted && (pool.jobs?.length ?? 0) >= pool.running; // The list of jobs has a limit.
  const queued = pool.queue?.functions?.find((other) => other.function === f);
  return [
    warning(!listed && running.length === 0 && !pool.uncounted && (isGo(pool) ? 'No job of this function has been counted' : 'This pool reports no function of that name')),
    figures(['running', isWhole || running.length === 0 ? known(isWhole && running.length) : `${number(running.length)}+`, 'running'],
      queued && ['waiting', number(queued.waiting - queued.later), 'waiting in the queue'], queued?.later > 0 && ['later', number(queued.later), 'not due'],
      queued?.oldest && ['longest', duration(since(queued.oldest)), 'longest wait in the queue'], ...sums(pool.last_hour && !listed?.uncounted ? listed : undefined, jobWords)),
    el('div', { className: 'halves', data: { key: 'plots' } }, rates(history, jobWords), durations(history),
      plotOf('run-wait', 'Mean wait of its runs', history, 'run_wait_seconds', waits, seconds),
      plotOf('wait', `Longest wait for any function of ${poolName(pool.name)}`, history, 'wait_seconds', waits, seconds)),
    !pool.uncounted && jobs(pool, running),
  ];
}

// plotOf returns the card with a plot of one member of samples, or false if none has that member.
const plotOf = (id, title, samples, member, tops, format) => samples.some((s) => s[member] !== undefined) && card(id, title, undefined, plot(samples, member, tops, format));

const durations = (history) => plotOf('duration', 'Mean duration', history, 'mean_seconds', times, (s) => (s ? took(s) : '0'));

// rates plots how many jobs end and fail. A sample counts those since the one before.
function rates(history, words) {
  const samples = history.map((s, i) => {
    const minutes = Math.max(10_000, i > 0 ? Date.parse(s.time) - Date.parse(history[i - 1].time) : 0) / 60_000;
    return s.uncounted ? { time: s.time } : { time: s.time, ended: Math.round(s.ended / minutes), failed: Math.round(s.failed / minutes) };
  });
  const rate = (id, title, member) => plotOf(id, title, samples, member, depths, number) || card(id, title, undefined, note('There are no counts yet.'));
  return [rate('rate', words.rate, 'ended'), rate('failure-rate', words.failures, 'failed')];
}

function functions(pool) {
  const columns = { command: 'Function', running: 'Ended', waiting: 'Failed', memory: 'Mean duration', cpu: 'Mean wait of runs' };
  const figure = (text, what) => [text, el('span', { className: 'narrow' }, ` ${what}`)];
  const isCounted = (f) => Boolean(pool.last_hour) && !f.uncounted;
  return pool.functions && card('functions', 'Functions in the last hour', undefined, table(columns, pool.functions, (f) => [
    f.name, poolLink(pool.name, f.name), figure(known(isCounted(f) && f.ended), 'ended'), figure(known(isCounted(f) && f.failed), 'failed'),
    f.mean_seconds !== undefined && figure(took(f.mean_seconds), 'each'), f.run_wait_seconds !== undefined && figure(seconds(f.run_wait_seconds), 'wait'),
  ]));
}

// blocked says how many queued runs wait for more than a worker.
function blocked(queue) {
  const n = queue ? queue.waiting - queue.ready - queue.held - (queue.later ?? 0) : 0;
  return n > 0 && el('p', { id: 'blocked', className: 'note' }, `${count(n, 'queued run')} ${n === 1 ? 'waits for its' : 'wait for their'} group or batch.`);
}

function jobs(pool, all) {
  const columns = { id: 'Job', command: 'Node', by: 'Owner', took: 'Running for', ...(!isGo(pool) && { cpu: 'Processor time', memory: 'Memory' }) };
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
