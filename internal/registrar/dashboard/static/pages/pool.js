// The pools of one name: how many jobs wait and for how long, what runs, and the workers on each node.

import { el, name } from '../dom.js';
import { explain } from '../explain.js';
import { Live, since } from '../live.js';
import { button, card, copyLink, figures, heading, link, note, table, warning } from '../parts.js';
import { plot } from '../plot.js';
import { longestWait, poolName, troubles, warnings } from '../pools.js';
import { bytes, count, duration, number, short } from '../text.js';

const maxSquares = 64;
const maxJobs = 200;

// Upper ends of plots, whose halves are round, too.
const depths = [0, 1, 2, 3, 4, 5, 6].flatMap((power) => [2, 4, 10].map((n) => n * 10 ** power));
const waits = [2, 10, 30, 60, 120, 600, 1800, 3600, 7200, 21_600, 86_400, 172_800, 691_200];

export function show(main, query) {
  const runs = link('runs', { q: query.name.startsWith('kind:') ? `"entity:${poolName(query.name)}:"` : `actor:"${query.name}"` }, 'Show its runs');
  const content = el('div', { id: 'pool' });
  main.append(heading(poolName(query.name), undefined, runs, copyLink()), content);
  new Live(content, 'v1/pools', { name: query.name, history: true }, (answer) => {
    const [pool] = answer.pools;
    if (!pool) return [warnings(answer), card('none', 'No pool', undefined, note('No pool has this name now, and no run waits for one.'))];
    const history = pool.history ?? [];
    return [
      warnings(answer),
      warning(troubles(pool)),
      figures(['busy', `${number(pool.busy)} of ${number(pool.workers)}`, 'workers busy'], ['running', number(pool.running), 'running'],
        ['waiting', number(pool.waiting), 'waiting'], pool.queue?.later > 0 && ['later', number(pool.queue.later), 'not due'],
        pool.wait_seconds > 0 && ['longest', longestWait(pool), 'longest wait']),
      blocked(pool.queue),
      el('div', { className: 'halves', data: { key: 'plots' } },
        card('depth', 'Jobs that wait', undefined, plot(history, 'waiting', depths, number)),
        card('wait', 'Longest wait', undefined, plot(history, 'wait_seconds', waits, (s) => (s ? duration(1000 * s) : '0')))),
      jobs(pool.jobs ?? []),
      pool.nodes?.length > 0 && card('workers', 'Workers', undefined, el('ul', { id: 'pool-list' }, pool.nodes.map(workers))),
    ];
  });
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
