// The overview: the state of the cluster, who stopped what, and the latest work. A user who may not observe the cluster
// sees only their own work.

import { cancelJob } from '../actions.js';
import { batchTable } from '../batches.js';
import { el, name, patch } from '../dom.js';
import { Live, me } from '../live.js';
import { ago, card, figures, heading, link, note, table, warning } from '../parts.js';
import { poolTable, warnings } from '../pools.js';
import { badge, runTable } from '../runs.js';
import { Stops } from '../stops.js';
import { clean, count, number, short } from '../text.js';
import { Watch } from '../watch.js';

const few = 5; // Rows of each table.
const maxJobs = 100;

export function show(main) {
  const slot = () => main.appendChild(el('div'));
  main.append(heading(me.cluster ? 'Overview' : `Work of ${me.owner}`));
  if (me.cluster) showCluster(main, slot());
  else showJobs(slot());
  new Live(slot(), 'dashboard/batches', { limit: few }, ({ batches }) => batches?.some((b) => b.id) && card('batches', 'Batches', all('batches', {}), batchTable(batches)));
  const failures = { state: 'error,deadline,lost' };
  new Live(slot(), 'dashboard/runs', { ...failures, limit: few }, ({ runs }) => runs.length > 0 && card('failures', 'Latest failures', all('runs', failures), runTable(runs)));
  new Live(slot(), 'dashboard/runs', { limit: 2 * few }, ({ runs, doubt }) => card('runs', 'Latest runs', all('runs', {}),
    warning(doubt, 'Some may be missing. '),
    runs.length > 0 ? runTable(runs) : note('There is no run yet. ', el('code', {}, 'tandem exec -d POOL'), ' starts one.')));
  if (me.cluster) new Live(slot(), 'v1/pools', {}, pools);
}

const all = (path, query) => el('div', { className: 'tools' }, link(path, query, 'Show all'));

function showCluster(main, totals) {
  const figure = (n, what, path) => [`total-${what.split(' ').at(-1)}s`, number(n), n === 1 ? what : `${what}s`, path];
  const watch = new Watch(() => {
    const { health, story, unlisted } = watch;
    patch(totals, figures(
      figure(health.up, 'node', 'nodes'), health.suspect > 0 && figure(health.suspect, 'suspect', 'nodes'), figure(health.clients, 'client'),
      figure(health.actors, 'actor', 'nodes'), figure(story.open().length + unlisted, 'open context'), figure(story.stops().length, 'cancel')));
    stops.draw();
  });
  totals.className = 'totals';
  const stops = new Stops(main, watch);
}

// pools lists the pools at which the most jobs wait.
function pools(answer) {
  const busiest = answer.pools.toSorted((a, b) => b.waiting - a.waiting || b.running - a.running).slice(0, few);
  return (busiest.length > 0 || answer.queue_error || answer.unknown) && card('pools', 'Pools', all('pools', {}), warnings(answer), busiest.length > 0 && poolTable(busiest));
}

// showJobs lists the user's work that is not a run.
function showJobs(slot) {
  const row = (job) => [
    job.id ?? `${job.by} ${job.since}`, // Work in Go has no id while it waits.
    job.id && link(`explain/${job.id}`, {}, el('code', {}, short(job.id))),
    name([job.actor, job.endpoint].filter(Boolean).map(clean).join('/'), { className: 'actor' }), name(job.by),
    badge(job.waiting ? 'queued' : 'running'), ago(job.since), job.id && cancelJob('job', job.id, job.by, live.refresh),
  ];
  const columns = { id: 'Job', command: 'Command', by: 'Owner', state: 'State', age: 'Requested', action: 'Action' };
  const live = new Live(slot, 'dashboard/work', {}, ({ jobs, more, doubt }) => (jobs?.length > 0 || doubt) && card('jobs', 'Jobs whose clients wait', undefined,
    warning(doubt, 'Some may be missing. '), table(columns, (jobs ?? []).slice(0, maxJobs), row),
    (more || jobs?.length > maxJobs) && note(`These are the first ${count(Math.min(jobs.length, maxJobs), 'job')}.`)));
}
