// All pools, and the Go actors, kinds of entities and topics that have work, with their queues.

import { el } from '../dom.js';
import { Live } from '../live.js';
import { heading, note } from '../parts.js';
import { shape } from '../plot.js';
import { poolTable, warnings } from '../pools.js';

export function show(main) {
  const list = el('section', { id: 'pools', ariaLabel: 'Pools' });
  main.append(heading('Pools and actors'), list);
  new Live(list, 'v1/pools', { history: true }, (answer) => [
    warnings(answer),
    answer.pools.length > 0 ? poolTable(answer.pools, (pool) => shape(pool.history ?? [], 'waiting'))
      : note('There is no pool, and no Go actor has had work. ', el('code', {}, 'tandem local --pool gzip=gzip'), ' starts a cluster with one.'),
  ], () => 3000);
}
