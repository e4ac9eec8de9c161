// All schedules, or one with its runs.

import { changeSchedule } from '../actions.js';
import { address } from '../api.js';
import { el, name } from '../dom.js';
import { showFailures } from '../failures.js';
import { Live } from '../live.js';
import { card, copyLink, facts, heading, link, note, time, warning } from '../parts.js';
import { showRuns } from '../runs.js';
import { commandOf, last, next, scheduleTable, timing } from '../schedules.js';
import { count } from '../text.js';

export function show(main, query) {
  if (query.name) return showOne(main, query);
  const list = el('section', { id: 'schedules', ariaLabel: 'Schedules' });
  const search = el('input', { type: 'search', value: query.q ?? '', placeholder: 'Name, then Enter', ariaLabel: 'Find schedules by name', maxLength: 400 });
  search.addEventListener('keydown', (event) => event.key === 'Enter' && location.assign(address('schedules', { by: query.by, q: search.value })));
  main.append(heading('Schedules', undefined, search), list);
  const { by, q, troubled, after } = query;
  // A search looks at all names, so it is repeated less often.
  return new Live(list, 'dashboard/schedules', { by, q, troubled, after }, (page) => [rows(page.schedules, query), footer(page, query)], () => (q ? 30_000 : 2000));
}

function rows(schedules, query) {
  if (schedules.length > 0) return scheduleTable(schedules);
  if (['by', 'q', 'troubled', 'after'].some((key) => query[key])) return note('No schedule matches.');
  return note('There is no schedule. A function declares one with ', el('code', {}, 'cron'), ', and ', el('code', {}, 'tandem schedule add'), ' adds one.');
}

function footer(page, query) {
  return (page.next || query.after) && el('div', { className: 'foot', data: { key: 'foot' } }, el('div', { className: 'tools' },
    query.after && link('schedules', { ...query, after: '' }, 'First schedules'),
    page.next && link('schedules', { ...query, after: page.next }, 'More schedules')));
}

function showOne(main, query) {
  const top = main.appendChild(el('div', {}, heading(query.name)));
  const live = new Live(top, 'dashboard/schedules', { name: query.name, by: query.by }, ({ schedules }) => {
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
