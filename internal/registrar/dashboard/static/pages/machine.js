// One machine with its nodes, failures and runs. The address may also name a node, which need not belong to a machine.

import { el, name } from '../dom.js';
import { showFailures } from '../failures.js';
import { Live, me } from '../live.js';
import { lastSeen, pools, state } from '../machines.js';
import { ago, card, copyLink, facts, heading, link, machineLink, note, table, time, warning } from '../parts.js';
import { badge, showRuns } from '../runs.js';

const keys = { own: 'its own', shared: 'the shared one', server: 'those of a server' };

export function show(main, { name: wanted }) {
  const [top, below] = [el('div', {}, heading(wanted, undefined, copyLink())), el('div')];
  main.append(top, below);
  if (!me.machines) return showNode(below, wanted);
  const hasNode = (m) => m.nodes?.some((n) => n.name === wanted);
  return new Live(top, 'v1/machines', {}, ({ machines, degraded }) => {
    const all = machines.filter((m) => m.name === wanted || hasNode(m)).sort((a, b) => isAbsent(a) - isAbsent(b));
    if (!below.hasChildNodes()) showNode(below, all.some(hasNode) ? wanted : all[0]?.nodes?.[0]?.name ?? wanted);
    return [heading(wanted, all.length === 1 && state(all[0]), copyLink()), warning(degraded), all.map(details)];
  }, () => 3000);
}

const isAbsent = (m) => Number(m.state === 'absent');

// showNode adds the nodes of one name to parent, with their work. That work stays when the nodes have gone.
function showNode(parent, wanted) {
  const columns = { name: 'Node', state: 'State', took: 'Version', heard: 'Last seen' };
  const stateOf = (n) => ({ up: n.draining ? 'draining' : 'up', evicted: 'dead' })[n.state] ?? n.state;
  const row = (n) => [n.node.uuid, name(wanted), [badge(stateOf(n)), ' ', name(n.reason, { className: 'note' })], name(n.version), n.last_seen && ago(n.last_seen)];
  new Live(parent.appendChild(el('div')), 'v1/nodes', {}, ({ nodes }) => {
    const own = (nodes ?? []).filter((n) => n.node.name === wanted);
    return card('node', 'Node', own.length > 0 && el('div', { className: 'tools' }, link('machines', { filter: wanted }, 'Show its actors')),
      own.length > 0 ? table(columns, own, row) : note('No node has this name now.'));
  }, () => 3000);
  showFailures(parent, 'Failures of the last day', { machine: wanted });
  showRuns(parent, { node: wanted });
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
    Nodes: m.nodes?.map((n, k) => [k > 0 && ', ', machineLink(n.name)]),
    Key: keys[m.key],
    Joined: time(m.joined),
  }), m.id && note(m.cordon ? [command('machines uncordon'), ' opens it to new work, '] : [command('machines cordon'), ' closes it to new work, '], command('drain'), ' lets its work end, and ', command('machines remove'), ' shuts it out.'));
}
