// The nodes and their actors, with a line between actors that have a context open.

import { byId, clean, count, el, lasting, name, number, set, stem, svg, sync, write } from './dom.js';

const maxLinked = 24; // Maximum number of nodes with lines between them.
const silent = 5000; // Milliseconds of silence after which a node that is up is marked as quiet.

export class Cluster {
  constructor(story, explain, filter) {
    this.story = story;
    this.explain = explain;
    this.filter = filter;
    this.actors = {};
    this.opened = new Set(); // Nodes whose actors are all shown.
    new ResizeObserver(() => this.drawLinks()).observe(byId('map'));
  }

  draw(now, health) {
    const nodes = health.nodes;
    byId('no-nodes').hidden = nodes.length > 0;
    this.linked = nodes.length + health.clients > 1 && nodes.length <= maxLinked;
    const more = health.more ? `${count(health.more, 'more node')} not shown.` : '';
    write(byId('cluster-note'), this.linked ? 'Dashed lines are open contexts between nodes.' : more);
    this.load = this.count();
    sync(byId('nodes'), nodes, (n) => n.uuid, (n) => this.make(n), (card, n) => this.update(card, n, now));
    this.drawLinks();
  }

  // count returns the number of open contexts by the uuid of the actor, and by its group.
  count() {
    const load = new Map();
    for (const task of this.story.open()) {
      for (const key of [task.actor.uuid, task.actor.node.uuid + stem(task.actor.name)]) load.set(key, (load.get(key) ?? 0) + 1);
    }
    return load;
  }

  make(node) {
    const card = el('li', { className: 'node', data: { node: node.uuid } });
    card.append(
      el('h3', {}, el('span', { className: 'dot' }), name(node.name), el('span', { className: 'state' })),
      el('p', { className: 'reason' }),
      el('ul'),
    );
    return card;
  }

  update(card, node, now) {
    const age = node.seen ? now - Date.parse(node.seen) : 0;
    const quiet = node.state === 'up' && age > silent;
    const shown = node.state === 'up' && node.draining ? 'draining' : node.state;
    const silence = quiet ? `quiet for ${lasting(age)}` : '';
    const state = { up: silence || 'up', draining: quiet ? `draining, ${silence}` : 'draining', suspect: 'suspect', evicted: 'dead' }[shown];
    set(card, { class: `node ${shown}` });
    write(card.querySelector('.state'), state);
    write(card.querySelector('.reason'), clean(node.reason));
    sync(card.lastChild, this.groups(node), (g) => g.uuid ?? g.name ?? '', (g) => this.entry(node, g), (entry, g) => {
      const busy = this.load.get(g.uuid ?? node.uuid + g.name);
      write(entry.lastChild, busy ? `${number(busy)} open` : '');
    });
  }

  // groups returns the groups that a card lists: only some, unless the user has asked for all.
  groups(node) {
    const groups = this.actors[node.uuid] ?? [];
    if (groups.length <= 8 || this.opened.has(node.uuid)) return groups;
    const rest = groups.slice(7);
    return [...groups.slice(0, 7), { name: '', all: true, count: rest.reduce((sum, g) => sum + g.count, 0) }];
  }

  entry(node, g) {
    const button = el('button', { type: 'button' });
    if (g.all || g.more) {
      button.textContent = `${number(g.count)} more`;
    } else {
      button.append(name(g.name));
      if (g.count > 1) button.append(el('span', { className: 'times', textContent: ` × ${number(g.count)}` }));
    }
    button.addEventListener('click', () => {
      if (g.uuid) {
        this.explain(g.uuid, { name: g.name, uuid: g.uuid, node });
      } else if (g.all) {
        this.opened.add(node.uuid);
        this.redraw();
      } else {
        this.filter(g.more ? node.name : `${g.name} ${node.name}`);
      }
    });
    return el('li', { data: { actor: g.uuid ?? node.uuid + g.name } }, button, el('span', { className: 'open' }));
  }

  // drawLinks draws the contexts that are open between nodes. Cards hide the lines
  // that pass behind them.
  drawLinks() {
    const map = byId('map').getBoundingClientRect();
    const links = new Map();
    for (const task of this.linked ? this.story.open() : []) {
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
