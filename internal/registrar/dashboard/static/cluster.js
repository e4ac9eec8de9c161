// The nodes and their actors.

import { byId, el, name, patch } from './dom.js';
import { explain } from './explain.js';
import { Live, since } from './live.js';
import { button, card, machineLink, note } from './parts.js';
import { actorName, clean, count, lasting, number, stem } from './text.js';

const maxContexts = 300;
const maxGroups = 8; // How many lines a node has, until the user asks for all.
const silent = 5000; // Milliseconds of silence after which a node that is up is marked as quiet.

export class Cluster {
  opened = new Set(); // Nodes whose actors are all shown.
  contexts = []; // Those that are open.

  // filter shows the actors that match a text.
  constructor(watch, filter) {
    Object.assign(this, { watch, filter, cards: el('div') });
    this.element = card('cluster', 'Nodes and their actors', el('p', { id: 'cluster-note', className: 'note' }), this.cards);
    new Live(el('div'), 'v1/contexts', { limit: maxContexts }, ({ contexts }) => void (this.contexts = contexts));
  }

  draw() {
    const { nodes, more } = this.watch.health;
    patch(byId('cluster-note'), more && `${count(more, 'more node')} not shown.`);
    this.load = this.count();
    patch(this.cards,
      nodes.length > 0 ? el('ul', { id: 'nodes' }, nodes.map((node) => this.node(node))) : noNodes(),
      this.watch.clients.length > 0 && el('div', { id: 'clients' },
        el('h3', {}, 'Clients ', el('span', { className: 'note' }, 'Commands and programs that run no actors.')),
        el('ul', { id: 'client-list' }, this.watch.clients.map((client) => this.client(client)))));
  }

  // count returns the number of open contexts by the uuid of the actor, by its group, and by the node that opened them.
  count() {
    const load = new Map();
    for (const { actor, opener } of this.contexts) {
      for (const key of [actor.uuid, actor.node.uuid + stem(actor.name), `by ${opener?.node.uuid}`]) load.set(key, (load.get(key) ?? 0) + 1);
    }
    return load;
  }

  node(node) {
    const age = node.seen ? since(node.seen) : 0;
    const shown = node.state === 'up' && node.draining ? 'draining' : node.state;
    const silence = node.state === 'up' && age > silent ? `quiet for ${lasting(age)}` : '';
    const state = { up: silence || 'up', draining: silence ? `draining, ${silence}` : 'draining', suspect: 'suspect', evicted: 'dead' }[shown];
    return el('li', { className: `node ${shown}`, data: { node: node.uuid, key: node.uuid } },
      el('h3', {}, el('span', { className: 'dot' }), machineLink(node.name), el('span', { className: 'state' }, state)),
      node.reason && el('p', { className: 'reason' }, clean(node.reason)),
      el('ul', { data: { key: 'actors' } }, this.groups(node).map((group) => this.entry(node, group))));
  }

  client(client) {
    const open = this.load.get(`by ${client.uuid}`);
    return el('li', { className: client.state, data: { node: client.uuid, key: client.uuid } }, el('span', { className: 'dot' }), name(client.name),
      el('span', { className: 'note' }, client.state === 'suspect' ? 'suspect' : open ? `${number(open)} open` : 'idle'));
  }

  // groups returns the groups that a node lists: only some, unless the user has asked for all.
  groups(node) {
    const groups = this.watch.actors[node.uuid] ?? [];
    if (groups.length <= maxGroups || this.opened.has(node.uuid)) return groups;
    const rest = groups.slice(maxGroups - 1);
    return [...groups.slice(0, maxGroups - 1), { name: '', all: true, count: rest.reduce((sum, g) => sum + g.count, 0) }];
  }

  entry(node, g) {
    const key = g.uuid ?? node.uuid + g.name;
    const text = g.all || g.more ? `${number(g.count)} more` : [name(actorName(g.name)), g.count > 1 && el('span', { className: 'note' }, ` × ${number(g.count)}`)];
    const choose = () => {
      if (g.uuid) return explain(g.uuid, { name: g.name, uuid: g.uuid, node }, node);
      if (!g.all) return this.filter(g.more ? node.name : `${g.name} ${node.name}`);
      this.opened.add(node.uuid);
      return this.draw();
    };
    const open = this.load.get(key);
    return el('li', { data: { actor: key, key } }, button(text, choose, ''), el('span', { className: 'open' }, open && `${number(open)} open`));
  }
}

function noNodes() {
  return el('div', { id: 'no-nodes', className: 'empty' }, el('strong', {}, 'No node has joined yet.'),
    note('Start one with the address that the registrar has printed: ', el('code', {}, 'tandem start --nats nats://… --actor echo')));
}
