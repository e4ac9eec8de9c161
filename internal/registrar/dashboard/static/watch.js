// What the registrar reports about nodes, actors and losses.

import { follow } from './feed.js';
import { report } from './live.js';
import { Losses } from './losses.js';

const visit = 3000; // Milliseconds after which a node without actors is shown.

// A Watch follows the cluster. It calls draw after each change, and at least once a second.
export class Watch {
  losses = new Losses();
  health; // Without the clients. It is undefined at first.
  nodes = new Map(); // With the clients.
  clients = [];
  actors = {}; // The groups of actors on each node.
  #arrivals = new Map(); // When each node was first seen. Commands join as nodes for a moment, to call or to cancel.
  #isDue = false;

  constructor(draw) {
    this.draw = draw;
    const heard = (take) => (news) => {
      report(this, true);
      take.call(this, news);
      this.#changed();
    };
    follow({
      hello: heard(this.#hello), health: heard(this.#health), actors: heard((news) => (this.actors = news)), happened: heard(this.#happened),
      lost: () => report(this, false),
    });
    setInterval(() => this.#changed(), 1000);
  }

  // changed draws once for all messages that arrive together.
  #changed() {
    if (this.#isDue) return;
    this.#isDue = true;
    requestAnimationFrame(() => {
      this.#isDue = false;
      if (this.health) this.draw();
    });
  }

  #hello() {
    this.#arrivals.clear();
    this.losses.clear();
  }

  #health(news) {
    const arrival = this.#arrivals.size ? performance.now() : -Infinity; // Nodes of the first message are shown at once.
    this.#arrivals = new Map(news.nodes.map((n) => [n.uuid, this.#arrivals.get(n.uuid) ?? arrival]));
    const nodes = news.nodes.filter((n) => n.actors > 0 || performance.now() - this.#arrivals.get(n.uuid) > visit);
    for (const n of nodes) n.client ||= n.state !== 'up' && this.nodes.get(n.uuid)?.client;
    this.clients = nodes.filter((n) => n.client && n.state !== 'evicted');
    this.health = { ...news, nodes: nodes.filter((n) => !n.client) };
    this.nodes = new Map(nodes.map((n) => [n.uuid, n]));
  }

  #happened(news) {
    for (const e of news.events ?? []) this.losses.event({ ...e, at: Date.parse(e.time) });
    for (const e of news.changes ?? []) this.losses.change(e);
  }
}
