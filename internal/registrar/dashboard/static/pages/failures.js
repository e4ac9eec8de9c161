// All failures, grouped by function, cause and machine. The address has the filter.

import { address } from '../api.js';
import { el, name } from '../dom.js';
import { groupCard, pause, rateCard } from '../failures.js';
import { Live, me } from '../live.js';
import { choices, copyLink, heading, link } from '../parts.js';
import { failedStates, runFilter } from '../runs.js';
import { clean } from '../text.js';

const titles = { pool: 'Pool', function: 'Function', machine: 'Machine', schedule: 'Schedule', by: 'Owner', group: 'Group' };
const spans = { '1h': 'Hour', '': 'Day', '168h': 'Week', '720h': 'Month' };

export function show(main, query) {
  const keys = Object.keys(titles).filter((key) => query[key]);
  const filter = Object.fromEntries([...keys, 'within'].map((key) => [key, query[key]]));
  const chip = (key) => el('li', {}, el('a', { href: address('failures', { ...filter, [key]: '' }), ariaLabel: `${titles[key]} ${clean(filter[key])}: remove this filter` },
    '× ', el('span', { className: 'note' }, titles[key]), ' ', name(filter[key])));
  const content = el('div');
  main.append(
    heading('Failures', choices('failure-times', 'Time', 'failures', filter, 'within', spans),
      me.cluster && filter.machine && link('machines', { name: filter.machine }, 'Show the machine'), copyLink()),
    el('ul', { id: 'filters', ariaLabel: 'Filters', hidden: keys.length === 0 }, keys.map(chip)), content);
  const { machine, group, within, ...others } = filter;
  const list = () => !group && link('runs', { q: runFilter({ ...others, node: machine }), state: failedStates, within: within || '24h' }, 'Show as a list');
  const live = new Live(content, 'dashboard/failures', filter, (answer) => [
    rateCard(answer, filter), groupCard('Failures by cause', list(), answer, filter, live.refresh),
  ], pause);
}
