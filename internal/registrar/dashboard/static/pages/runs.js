// The list of runs. Its address has the filter and the page.

import { cancelRuns, cancelTree, mayStop } from '../actions.js';
import { address } from '../api.js';
import { el, patch } from '../dom.js';
import { Live } from '../live.js';
import { copyLink, heading, link, note, warning } from '../parts.js';
import { isActive, runTable } from '../runs.js';
import { count, date, short } from '../text.js';

const pageSize = 100;
const typing = 200; // Milliseconds between a keystroke in the filter and its request.

const states = { '': 'All', queued: 'Queued', 'running,unknown': 'Running', 'error,deadline,lost': 'Failed', canceled: 'Canceled', ok: 'Succeeded' };

// request returns the query of the route for that of the page.
function request({ q = '', state, after }) {
  const [query, words] = [{ state, after, limit: pageSize }, []];
  for (const [, key, quoted, word] of q.matchAll(/(?:(label|by|batch|tree|actor):)?(?:"([^"]*)"?|(\S+))/g)) {
    if (key) query[key] = quoted ?? word;
    else words.push(quoted ?? word);
  }
  return { ...query, text: words.join(' ') };
}

export function show(main, query) {
  const selected = new Set();
  const [top, choices, list] = [el('div'), el('nav', { id: 'run-states', className: 'choices', ariaLabel: 'State' }), el('div', { id: 'run-list' })];
  const filter = el('input', {
    id: 'run-filter', type: 'search', value: query.q ?? '', placeholder: 'Any text, label:, by:, actor:, batch:', spellcheck: false, maxLength: 400,
    ariaLabel: 'Filter runs by any text, or by label:, by:, actor:, batch: and tree:',
  });
  main.append(top, el('section', { ariaLabel: 'Runs' }, el('div', { className: 'head' }, choices, el('div', { className: 'tools' }, filter)), list));

  let timer;
  filter.addEventListener('input', () => {
    clearTimeout(timer);
    timer = setTimeout(() => {
      query = { state: query.state, q: filter.value };
      history.replaceState(null, '', address('runs', query));
      live.query = request(query);
      live.refresh();
      drawTop();
    }, typing);
  });

  function drawTop() {
    const { tree } = request(query);
    patch(top, heading('Runs', undefined, tree && cancelTree(tree, live.refresh), cancelRuns([...selected], live.refresh), copyLink()));
    patch(choices, Object.entries(states).map(([state, text]) =>
      el('a', { href: address('runs', { state, q: query.q }), ariaCurrent: state === (query.state ?? '') ? 'true' : undefined }, text)));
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
}

// footer says what was found, and leads to other pages. after is where the answer begins.
function footer({ runs, next, searched, oldest }, query, after) {
  if (runs.length === 0 && next) return note('Searching older runs…');
  const found = runs.length > 0 ? count(runs.length, 'run') : query.q || query.state ? 'No run matches' : 'There is no run';
  return el('div', { className: 'foot', data: { key: 'foot' } },
    note(found, searched && runs.length < pageSize && ` among ${count(searched, 'run')} searched`, '.', !next && oldest && ` The history reaches back to ${date(oldest)}.`),
    el('div', { className: 'tools' },
      after && link('runs', { ...query, after: '' }, query.after ? 'Newest runs' : 'Search again'),
      next && link('runs', { ...query, after: next }, searched ? 'Search older runs' : 'Older runs')));
}
