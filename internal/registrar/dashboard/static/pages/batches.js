// The latest batches.

import { batchTable } from '../batches.js';
import { el } from '../dom.js';
import { Live } from '../live.js';
import { heading, note, warning } from '../parts.js';

const limit = 30;

export function show(main) {
  const list = el('section', { id: 'batches', ariaLabel: 'Batches' });
  main.append(heading('Batches'), list);
  new Live(list, 'dashboard/batches', { limit }, ({ batches, more, doubt }) => [
    warning(doubt, 'Some batches may be missing. '),
    batches?.some((batch) => batch.id) ? batchTable(batches) : note('There is no batch yet. ', el('code', {}, 'tandem exec --each FILE -d POOL'), ' starts one.'),
    more && el('div', { className: 'foot' }, note('These are the latest batches. To find an older one, look for its id or its label at the top of the page.')),
  ]);
}
