// The machines, the nodes with their actors, who holds the names of singletons and entities, and what was lost.

import { Cluster } from '../cluster.js';
import { el, name, patch } from '../dom.js';
import { Live, me, since } from '../live.js';
import { machineTable } from '../machines.js';
import { card, heading, note, table, warning } from '../parts.js';
import { Registry } from '../registry.js';
import { actorName, count, lasting } from '../text.js';
import { Watch } from '../watch.js';

const maxLeases = 20;

export function show(main, query) {
  const [list, losses, names] = [el('div'), el('div'), el('div')];
  const watch = new Watch(() => {
    cluster.draw();
    patch(losses, watch.losses.view());
  });
  const registry = new Registry(watch, query);
  const cluster = new Cluster(watch, (text) => registry.filterBy(text));
  main.append(heading('Machines and nodes'), list, cluster.element, el('div', { className: 'columns' }, registry.element, card('lost', 'Lost, evicted, killed', undefined, losses)), names);
  new Live(names, 'v1/leases', { limit: maxLeases }, leases, () => 3000);
  if (me.machines) new Live(list, 'v1/machines', {}, machineList, () => 3000); // Only the cluster of a server knows machines.
}

const machineList = ({ machines, degraded }) => card('machines', 'Machines', undefined, warning(degraded),
  el('div', { className: 'scroll', data: { key: 'rows' } }, machineTable(machines)));

function leases({ total, leases }) {
  const columns = { name: 'Name', by: 'Holder', age: 'For', last: 'Last holder' };
  const row = ({ name: text, holder, since: from, last }) => [
    text, name(actorName(text)), name(holder?.name ?? 'nobody'), from && lasting(since(from)),
    last && [name(last.holder.name), ' ', name(`lost it ${lasting(since(last.at))} ago: ${last.why}`, { className: 'note' })],
  ];
  return total > 0 && card('leases', 'Singletons and entities', note(total > leases.length && `${leases.length} of `, count(total, 'name')),
    table(columns, leases, row), total > leases.length && note(el('code', {}, 'tandem actors --leases'), ' lists all.'));
}
