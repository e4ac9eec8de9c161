// Who calls an actor or a pool, and how often that fails.

import { el, name } from './dom.js';
import { Live } from './live.js';
import { card, note, table, warning } from './parts.js';
import { actorName, endpointName, number } from './text.js';

const columns = { command: 'Caller', by: 'Function', running: 'Calls', waiting: 'Failed', took: 'Failure rate' };

// showCallers adds the callers of the actors with a name to parent, or those of their function f.
export function showCallers(parent, actor, f) {
  return new Live(parent.appendChild(el('div')), 'dashboard/callers', { name: actor, function: f }, view, () => 3000);
}

function view({ callers, nodes, doubt }) {
  return card('callers', 'Who calls it', undefined, warning(doubt, 'Some calls may be missing. '),
    callers.length > 0 ? table(columns, callers, row) : note(nodes > 0 ? 'No call has been counted.' : 'No live node has an actor with this name.'),
    nodes > 0 && note('Its live nodes count the calls, messages and attempts of runs that ended there in the last 12 to 24 hours. A cancel is no failure.'));
}

function row({ caller, endpoint, calls, failed }) {
  const figure = (n, what) => [number(n), el('span', { className: 'narrow' }, ` ${what}`)];
  const percent = Math.floor((100 * failed) / calls);
  return [
    `${caller}\n${endpoint}`, caller ? name(actorName(caller)) : el('span', { className: 'note' }, 'others'), name(endpointName(endpoint)),
    figure(calls, 'ended'), figure(failed, 'failed'), failed > 0 && el('span', { className: 'error' }, `${percent || '< 1'} %`),
  ];
}
