// All schedules, or one with its runs.

import { changeSchedule } from '../actions.js';
import { el, name } from '../dom.js';
import { showFailures } from '../failures.js';
import { Live } from '../live.js';
import { card, copyLink, facts, heading, note, time, warning } from '../parts.js';
import { showRuns } from '../runs.js';
import { commandOf, last, next, scheduleTable, timing } from '../schedules.js';
import { count } from '../text.js';

export function show(main, query) {
  if (query.name) return showOne(main, query);
  const list = el('section', { id: 'schedules', ariaLabel: 'Schedules' });
  main.append(heading('Schedules'), list);
  return new Live(list, 'dashboard/schedules', {}, ({ schedules }) => (schedules.length > 0 ? scheduleTable(schedules)
    : note('There is no schedule. A function declares one with ', el('code', {}, 'cron'), ', and ', el('code', {}, 'tandem schedule add'), ' adds one.')));
}

function showOne(main, query) {
  const top = main.appendChild(el('div', {}, heading(query.name)));
  const live = new Live(top, 'dashboard/schedules', {}, ({ schedules }) => {
    const s = schedules.find((other) => other.name === query.name && other.owner === query.by);
    if (!s) return [heading(query.name), card('none', 'No schedule', undefined, note('No schedule has this name now.'))];
    return [
      heading(s.name, undefined, changeSchedule(s, 'run', live.refresh), changeSchedule(s, s.paused ? 'resume' : 'pause', live.refresh), copyLink()),
      warning(s.reason),
      card('schedule', 'Schedule', undefined, facts({
        When: timing(s),
        Command: commandOf(s),
        Owner: name(s.owner),
        'Next run': [next(s), s.next && [', at ', time(s.next)]],
        'Last run': last(s),
        Overlap: name(s.overlap ?? 'skip'),
        Skipped: s.skipped && `${count(s.skipped, 'tick')}, because a run had not ended`,
      })),
    ];
  });
  showFailures(main, 'Failures of the last week', { schedule: query.name, by: query.by, within: '168h' });
  showRuns(main, { schedule: query.name, by: query.by });
}
