// The tree of a run or a job: what has started it, and what it has started.

import { cancelTree } from './actions.js';
import { el, name } from './dom.js';
import { Live } from './live.js';
import { card, link, note, table, warning } from './parts.js';
import { isActive, stateOf, target, took } from './runs.js';
import { short } from './text.js';

const maxDepth = 12; // Deeper rows are not indented further.

// showTree keeps the tree of id in slot, unless it has no relatives. by has started it, if that is known.
export function showTree(slot, id, by) {
  const columns = { command: 'Command', id: 'Run', state: 'State', took: 'Duration' };
  function row({ id: own, depth, run }) {
    const text = run ? [name(target(run), { className: 'actor' }), ' ', name(run.summary, { className: 'arguments' })] : 'A call, or a run that is not kept';
    const path = `${run ? 'runs' : 'explain'}/${own}`;
    return [
      own,
      el('span', { className: depth > 0 ? 'branch' : '', style: { '--depth': Math.min(depth, maxDepth) } }, own === id ? text : link(path, {}, text)),
      own === id ? el('span', { className: 'note' }, 'this one') : el('code', {}, short(own)),
      run && stateOf(run),
      run && took(run),
    ];
  }
  const live = new Live(slot, `dashboard/trees/${id}`, {}, ({ rows, open, more, doubt }) => rows.length > 1 && card('tree', 'Tree',
    el('div', { className: 'tools' }, link('runs', { q: `tree:${id}` }, 'List its runs'), open && cancelTree(id, live.refresh, by)),
    warning(doubt, 'Some runs may be missing. '),
    el('div', { className: 'scroll', tabIndex: 0, role: 'group', ariaLabel: 'Rows of the tree', data: { key: 'rows' } }, table(columns, rows, row)),
    more && note('These are the newest runs, and the newest that have failed or have not ended.')),
  ({ rows, open }) => (open || rows.some(({ run }) => run && isActive(run)) ? 2000 : 10_000));
  return live;
}
