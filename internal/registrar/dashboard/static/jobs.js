// The calls that run or wait now.

import { cancelJob } from './actions.js';
import { el, name } from './dom.js';
import { Live } from './live.js';
import { ago, card, link, note, table, warning } from './parts.js';
import { badge, target } from './runs.js';
import { count, short } from './text.js';

const maxJobs = 100;

// showJobs lists the work that is not a run.
export function showJobs(slot) {
  const row = (job) => [
    job.id ?? `${job.by} ${job.since}`, // Work in Go has no id while it waits.
    job.id && link(`explain/${job.id}`, {}, el('code', {}, short(job.id))),
    name(target({ actor: { name: job.actor }, endpoint: job.endpoint }), { className: 'actor' }), name(job.by),
    badge(job.waiting ? 'queued' : 'running'), ago(job.since), job.id && cancelJob('job', job.id, job.by, live.refresh),
  ];
  const columns = { id: 'Job', command: 'Command', by: 'Owner', running: 'State', age: 'Requested', action: 'Action' };
  const live = new Live(slot, 'dashboard/work', {}, ({ jobs, more, doubt }) => (jobs?.length > 0 || doubt) && card('jobs', 'Jobs whose clients wait', undefined,
    warning(doubt, 'Some may be missing. '),
    el('div', { className: 'scroll', tabIndex: 0, role: 'group', ariaLabel: 'Jobs', data: { key: 'rows' } }, table(columns, (jobs ?? []).slice(0, maxJobs), row)),
    (more || jobs?.length > maxJobs) && note(`These are the first ${count(Math.min(jobs.length, maxJobs), 'job')}.`)));
}
