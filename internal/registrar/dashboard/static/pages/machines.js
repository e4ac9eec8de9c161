// The machines of a server's cluster, or one with its runs.

import { el, name } from '../dom.js';
import { Live, me } from '../live.js';
import { ago, card, copyLink, facts, heading, link, note, table, time, warning } from '../parts.js';
import { poolLink } from '../pools.js';
import { badge, showRuns } from '../runs.js';
import { clean } from '../text.js';

const keys = { own: 'its own', shared: 'the shared one', server: 'those of a server' };

export function show(main, query) {
  if (!me.machines) {
    return main.append(heading('Machines'), note('Only the cluster of ', el('code', {}, 'tandem server'), ' knows machines. This one has ', link('nodes', {}, 'nodes'), '.'));
  }
  if (query.name) return showOne(main, query.name);
  const list = el('section', { id: 'machines', ariaLabel: 'Machines' });
  main.append(heading('Machines'), list);
  const columns = { name: 'Machine', running: 'State', command: 'Pools', by: 'Address', took: 'Version', heard: 'Last seen' };
  return new Live(list, 'v1/machines', {}, ({ machines, degraded }) => [
    warning(degraded),
    table(columns, machines, (m) => [
      `${m.name} ${m.id ?? m.nodes?.[0]?.uuid}`,
      [link('machines', { name: m.name }, name(m.name)), m.key === 'server' && el('span', { className: 'note' }, ' server'), m.remove_after && el('span', { className: 'note' }, ' ephemeral')],
      state(m), pools(m), name(m.address), name(m.versions?.join(', ')), lastSeen(m),
    ]),
  ], () => 3000);
}

const state = (m) => [badge(m.state), m.cordon && [' ', badge('cordoned')], m.unconfirmed && [' ', badge('unconfirmed')]];

const isAbsent = (m) => Number(m.state === 'absent');

const lastSeen = (m) => (m.last_seen ? ago(m.last_seen) : 'never');

// pools lists the pools of a machine, each with the hash of its app.
function pools(m) {
  return m.pools?.length > 0 ? m.pools.map((p, i) => [i > 0 && ', ', poolLink(p.name), p.code && [' ', el('code', { className: 'note' }, clean(p.code))]]) : el('span', { className: 'note' }, 'none');
}

function showOne(main, wanted) {
  const [top, below] = [el('div', {}, heading(wanted)), el('div')];
  main.append(top, below);
  let runs;
  new Live(top, 'v1/machines', {}, ({ machines, degraded }) => {
    const all = machines.filter((m) => m.name === wanted).sort((a, b) => isAbsent(a) - isAbsent(b));
    runs ??= all.length > 0 && showRuns(below, { node: all[0].nodes?.[0]?.name ?? wanted }) || undefined;
    return [
      heading(wanted, all.length === 1 && state(all[0]), copyLink()),
      warning(degraded),
      all.length > 0 ? all.map(details) : card('none', 'No machine', undefined, note('No machine has this name now.')),
    ];
  }, () => 3000);
}

function details(m, i) {
  const command = (name) => el('code', {}, `tandem ${name} ${m.id}`);
  return card(`machine-${i}`, 'Machine', undefined, facts({
    State: name(m.state),
    Cordoned: m.cordon && [time(m.cordon.since), ' by ', name(m.cordon.by), m.cordon.reason && [': ', name(m.cordon.reason)]],
    'Not confirmed by': m.unconfirmed && name(m.unconfirmed.map((n) => n.name).join(', ')),
    Ephemeral: m.remove_after && name(`removed ${m.remove_after} after it has gone`),
    'Last seen': lastSeen(m),
    Address: m.address && [name(m.address), m.tunneled && ', through the port of the API'],
    Version: m.versions?.length > 0 && name(m.versions.join(', ')),
    Pools: pools(m),
    Nodes: m.nodes?.map((n, k) => [k > 0 && ', ', link('nodes', { filter: n.name }, name(n.name))]),
    Key: keys[m.key],
    Joined: time(m.joined),
  }), m.id && note(m.cordon ? [command('machines uncordon'), ' opens it to new work, '] : [command('machines cordon'), ' closes it to new work, '], command('drain'), ' lets its work end, and ', command('machines remove'), ' shuts it out.'));
}
