// Schedules, as lists show them.

import { el, name } from './dom.js';
import { since } from './live.js';
import { ago, link, table } from './parts.js';
import { badge, target } from './runs.js';
import { count, date, lasting } from './text.js';

export const scheduleLink = (s) => link('schedules', { name: s.name, by: s.owner }, name(s.name));

export const timing = (s) => [el('code', {}, name(s.cron)), ' ', name(s.cron.startsWith('@every') ? '' : s.timezone ?? 'UTC', { className: 'note' })];

export const commandOf = (s) => name(target({ actor: { name: s.actor }, endpoint: s.endpoint }));

// next says when a schedule queues its next run.
export const next = (s) => (s.paused ? badge('paused') : s.next && el('time', { dateTime: s.next, title: date(s.next) }, `in ${lasting(-since(s.next))}`));

// last links to the latest run of a schedule.
export const last = (s) => s.last_run && [
  s.last_state && badge(s.last_state), ' ', link(`runs/${s.last_run}`, {}, ago(s.last_at)),
  s.failures > 1 && el('span', { className: 'error' }, ` ${count(s.failures, 'failure')} in a row`),
];

export function scheduleTable(schedules) {
  const columns = { command: 'Schedule', bar: 'When', by: 'Owner', state: 'Last run', took: 'Next run' };
  return table(columns, schedules, (s) => [
    JSON.stringify([s.owner, s.name]), [scheduleLink(s), ' ', !s.paused && name(s.reason, { className: 'error' })], timing(s), name(s.owner), last(s), next(s),
  ]);
}
