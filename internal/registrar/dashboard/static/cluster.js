// The nodes and their actors, with a curve between actors that have a context open.

import { byId, el, name, patch, set, svg, sync } from './dom.js';
import { explain } from './explain.js';
import { Live, since } from './live.js';
import { button, card, note } from './parts.js';
import { actorName, clean, count, lasting, number, stem } from './text.js';

const maxLinked = 24; // Maximum number of nodes with curves between them.
const maxContexts = 300;
const maxGroups = 8; // How many lines a node has, until the user asks for all.
const silent = 5000; // Milliseconds of silence after which a node that is up is marked as quiet.

export class Cluster {
  opened = new Set(); // Nodes whose actors are all shown.
  contexts = []; // Those that are open.

  // filter shows the actors that match a text.
  constructor(watch, filter) {
    Object.assign(this, { watch, filter, cards: el('div') });
    const map = el('div', { id: 'map' }, svg('svg', { id: 'links', 'aria-hidden': true }), this.cards);
    this.element = card('cluster', 'Nodes and their actors', el('p', { id: 'cluster-note', className: 'note' }), map);
    new ResizeObserver(() => this.drawLinks()).observe(map);
    new Live(el('div'), 'v1/contexts', { limit: maxContexts }, ({ contexts }) => void (this.contexts = contexts));
  }

  draw() {
    const { nodes, clients, more } = this.watch.health;
    this.linked = nodes.length + clients > 1 && nodes.length <= maxLinked;
    patch(byId('cluster-note'), this.linked ? 'Dashed curves are jobs between nodes.' : more && `${count(more, 'more node')} not shown.`);
    this.load = this.count();
    patch(this.cards,
      nodes.length > 0 ? el('ul', { id: 'nodes' }, nodes.map((node) => this.node(node))) : noNodes(),
      this.watch.clients.length > 0 && el('div', { id: 'clients' },
        el('h3', {}, 'Clients ', el('span', { className: 'note' }, 'Commands and programs that run no actors.')),
        el('ul', { id: 'client-list' }, this.watch.clients.map((client) => this.client(client)))));
    this.drawLinks();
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
      el('h3', {}, el('span', { className: 'dot' }), name(node.name), el('span', { className: 'state' }, state)),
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

  // drawLinks draws the contexts that are open between nodes. Cards hide the curves
  // that pass behind them.
  drawLinks() {
    const map = byId('map').getBoundingClientRect();
    const links = new Map();
    for (const task of this.linked ? this.contexts : []) {
      if (!task.opener || task.opener.node.uuid === task.actor.node.uuid) continue;
      const from = this.find(task.opener);
      const to = this.find(task.actor);
      if (!from || !to) continue;
      const key = `${task.opener.uuid} ${task.actor.uuid}`;
      links.set(key, { key, from, to, n: (links.get(key)?.n ?? 0) + 1 });
      if (links.size === 200) break;
    }
    set(byId('links'), { width: Math.floor(map.width), height: Math.floor(map.height) });
    sync(byId('links'), [...links.values()], (l) => l.key, () => svg('path'), (path, { from, to, n }) => {
      set(path, { d: curve(from.getBoundingClientRect(), to.getBoundingClientRect(), map), 'stroke-width': Math.min(4, 1 + Math.log2(n)) });
    });
  }

  // find returns the element that shows an actor: its own line, its group, its node or its client.
  find(actor) {
    const card = byId('map').querySelector(`[data-node="${CSS.escape(actor.node.uuid)}"]`);
    const line = (key) => card.querySelector(`[data-actor="${CSS.escape(key)}"]`);
    return card && (line(actor.uuid) ?? line(actor.node.uuid + stem(actor.name)) ?? card.querySelector('h3') ?? card);
  }
}

// curve returns a path from one line to another: from side to side, or, if one is
// above the other, around their right.
function curve(a, b, map) {
  const left = b.right <= a.left;
  const beside = left || b.left >= a.right;
  const [x1, x2] = [left ? a.left : a.right, beside && !left ? b.left : b.right].map((x) => Math.round(x - map.left));
  const [y1, y2] = [a, b].map((box) => Math.round(box.top + box.height / 2 - map.top));
  const bend = beside ? (x2 - x1) / 2 : 24;
  return `M${x1} ${y1}C${x1 + bend} ${y1} ${beside ? x2 - bend : x2 + bend} ${y2} ${x2} ${y2}`;
}

function noNodes() {
  return el('div', { id: 'no-nodes', className: 'empty' }, el('strong', {}, 'No node has joined yet.'),
    note('Start one with the address that the registrar has printed: ', el('code', {}, 'tandem start --nats nats://… --actor echo')));
}
