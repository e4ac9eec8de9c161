// The latest batches.

import { batchTable } from '../batches.js';
import { el } from '../dom.js';
import { Live, since } from '../live.js';
import { choices, heading, note, spans, warning } from '../parts.js';

const limit = 30;

export function show(main, query) {
  const list = el('div', { id: 'batches' });
  const hours = Number.parseInt(query.within, 10);
  main.append(heading('Batches'), el('section', { ariaLabel: 'Batches' }, el('div', { className: 'head' }, choices('batch-times', 'Time of the request', 'batches', query, 'within', spans)), list));
  new Live(list, 'dashboard/batches', { limit }, ({ batches, more, doubt }) => {
    const shown = (batches ?? []).filter((batch) => batch.id && !(since(batch.since) > 3_600_000 * hours));
    return [
      warning(doubt, 'Some batches may be missing. '),
      shown.length > 0 ? batchTable(shown) : note(hours ? 'There is no batch of that time. ' : 'There is no batch yet. ', el('code', {}, 'tandem exec --each FILE -d POOL'), ' starts one.'),
      more && el('div', { className: 'foot' }, note('This list covers the latest batches. To find an older one, look for its id or its label at the top of the page.')),
    ];
  });
}
