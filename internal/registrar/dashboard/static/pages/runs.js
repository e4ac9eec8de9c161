// The list of runs and failed calls. Its address has the filter and the page.

import { cancelRuns, cancelTree, mayStop } from '../actions.js';
import { address } from '../api.js';
import { el, patch } from '../dom.js';
import { showJobs } from '../jobs.js';
import { Live } from '../live.js';
import { findNames } from '../names.js';
import { choices, copyLink, heading, link, note, spans, warning } from '../parts.js';
import { failedStates, isActive, runTable } from '../runs.js';
import { count, date, short } from '../text.js';

const pageSize = 100;
const typing = 200; // Milliseconds between a keystroke in the filter and its request.

const states = { '': 'All', queued: 'Queued', 'running,unknown': 'Running', [failedStates]: 'Failed', canceled: 'Canceled', ok: 'Succeeded' };

// request returns the query of the route for that of the page.
function request({ q = '', state, within, after }) {
  const [query, words] = [{ state, within, after, limit: pageSize }, []];
  for (const [, key, quoted, word] of q.matchAll(/(?:(label|by|batch|tree|actor|pool|function|node|schedule|group|since|until):)?(?:"((?:[^"]|"")*)"?|(\S+))/g)) {
    const value = quoted?.replaceAll('""', '"') ?? word;
    if (key) query[key] = value;
    else words.push(value);
  }
  return { ...query, since: instant(query.since), until: instant(query.until, '24:00'), text: words.join(' ') };
}

// instant returns a date or a time of the reader's zone in UTC. A date gets that hour. It leaves other text to the
// registrar, which refuses it.
function instant(text = '', hour = '00:00') {
  const time = /^\d{4}-\d\d-\d\d/.test(text) && new Date(text.length === 10 ? `${text}T${hour}` : text);
  return time && !Number.isNaN(time.getTime()) ? time.toISOString() : text;
}

export function show(main, query) {
  const selected = new Set();
  const [top, names, variants, list] = [el('div'), el('div'), el('div', { className: 'variants' }), el('div', { id: 'run-list' })];
  const filter = el('input', {
    id: 'run-filter', type: 'search', value: query.q ?? '', placeholder: 'Any text, by:, pool:, label:, since:2027-01-31', spellcheck: false, maxLength: 400,
    ariaLabel: 'Filter runs by any text, or by label:, by:, pool:, function:, node:, batch:, tree:, schedule:, group:, since: and until:',
  });
  main.append(top, names, el('section', { ariaLabel: 'Runs' }, el('div', { className: 'head' }, variants, el('div', { className: 'tools' }, filter)), list));
  if (!query.q && ['queued', 'running,unknown'].includes(query.state)) showJobs(main.appendChild(el('div')));

  let timer;
  filter.addEventListener('input', () => {
    clearTimeout(timer);
    timer = setTimeout(() => {
      query = { state: query.state, within: query.within, q: filter.value };
      history.replaceState(null, '', address('runs', query));
      live.query = request(query);
      live.refresh();
      drawTop();
      drawNames();
    }, typing);
  });

  function drawTop() {
    const { tree } = request(query);
    patch(top, heading('Runs', undefined, tree && cancelTree(tree, live.refresh), cancelRuns([...selected], live.refresh), copyLink()));
    patch(variants, choices('run-states', 'State', 'runs', query, 'state', states), choices('run-times', 'Time of the request', 'runs', query, 'within', spans));
  }

  async function drawNames() {
    const { text } = request(query);
    const found = await findNames(text);
    if (text === request(query).text) patch(names, found);
  }

  // box returns the checkbox for run, or that for all of ids.
  function box(ids, run) {
    if (run && !ids.includes(run.id)) return undefined;
    const own = run ? [run.id] : ids;
    const checked = own.every((id) => selected.has(id));
    function toggle() {
      for (const id of own) selected[checked ? 'delete' : 'add'](id);
      live.draw();
    }
    return el('input', { type: 'checkbox', checked, onclick: toggle, ariaLabel: run ? `Select run ${short(run.id)}` : 'Select all runs that have not ended' });
  }

  const live = new Live(list, 'dashboard/runs', request(query), (answer) => {
    const ids = answer.runs.filter((run) => isActive(run) && mayStop(run.by)).map((run) => run.id);
    for (const id of selected) if (!ids.includes(id)) selected.delete(id); // Nobody cancels what they do not see.
    drawTop();
    return [
      warning(answer.doubt, 'Some runs may be missing. '),
      answer.runs.length > 0 && runTable(answer.runs, ids.length > 0 && ((run) => box(ids, run))),
      footer(answer, query, live.query.after),
    ];
  }, searchOn);

  // searchOn lets a search without a match go on at once with older runs.
  function searchOn({ runs, next }) {
    if (runs.length > 0 || !next) return 2000;
    live.query = { ...live.query, after: next };
    return 0;
  }

  drawTop();
  drawNames();
}

// footer says what was found, and leads to other pages. after is where the answer begins.
function footer({ runs, next, searched, oldest }, query, after) {
  if (runs.length === 0 && next) return note('Searching older runs…');
  const found = runs.length > 0 ? count(runs.length, 'run') : query.q || query.state || query.within ? 'No run matches' : 'There is no run';
  return el('div', { className: 'foot', data: { key: 'foot' } },
    note(found, searched && runs.length < pageSize && ` among ${count(searched, 'run')} searched`, '.', !next && oldest && ` The history reaches back to ${date(oldest)}.`),
    el('div', { className: 'tools' },
      after && link('runs', { ...query, after: '' }, query.after ? 'Newest runs' : 'Search again'),
      next && link('runs', { ...query, after: next }, searched ? 'Search older runs' : 'Older runs')));
}
