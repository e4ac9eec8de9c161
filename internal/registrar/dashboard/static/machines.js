// Machines, as lists show them.

import { el, name } from './dom.js';
import { ago, machineLink, table } from './parts.js';
import { poolLink } from './pools.js';
import { badge } from './runs.js';
import { clean } from './text.js';

export const state = (m) => [badge(m.state), m.cordon && [' ', badge('cordoned')], m.unconfirmed && [' ', badge('unconfirmed')]];

export const lastSeen = (m) => (m.last_seen ? ago(m.last_seen) : 'never');

// pools lists the pools of a machine, each with the hash of its app.
export function pools(m) {
  return m.pools?.length > 0 ? m.pools.map((p, i) => [i > 0 && ', ', poolLink(p.name), p.code && [' ', el('code', { className: 'note' }, clean(p.code))]]) : el('span', { className: 'note' }, 'none');
}

export function machineTable(machines) {
  const columns = { name: 'Machine', running: 'State', command: 'Pools', by: 'Address', took: 'Version', heard: 'Last seen' };
  return table(columns, machines, (m) => [
    `${m.name} ${m.id ?? m.nodes?.[0]?.uuid}`,
    [machineLink(m.name), m.key === 'server' && el('span', { className: 'note' }, ' server'), m.remove_after && el('span', { className: 'note' }, ' ephemeral')],
    state(m), pools(m), name(m.address), name(m.versions?.join(', ')), lastSeen(m),
  ]);
}
