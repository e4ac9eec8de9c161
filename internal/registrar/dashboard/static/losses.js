// The log of nodes and processes that have ended.

import { el, name } from './dom.js';
import { now } from './live.js';
import { note } from './parts.js';
import { clean, count, lasting, who } from './text.js';

// Texts for the changes of nodes.
const changes = {
  node_suspect: 'does not answer',
  node_restored: 'is back',
  node_evicted: 'was evicted',
};

// Texts for the steps that ended a process.
const steps = {
  running: 'ended by itself',
  asked: 'ended when it was asked to',
  interrupted: 'was interrupted',
  terminated: 'was terminated',
  killed: 'had to be killed',
};

const maxLosses = 100;

// A Losses lists what happened to nodes and processes, the newest first.
export class Losses {
  constructor() {
    this.clear();
  }

  clear() {
    this.entries = [];
  }

  change(e) {
    if (!changes[e.type]) return;
    this.#add({ key: `r${e.index}`, at: Date.parse(e.time), kind: e.type, who: e.node.name, what: changes[e.type], why: e.reason });
  }

  event(e) {
    const key = `${e.node.uuid}${e.seq}`;
    if (e.kind === 'link_lost') {
      this.#add({ key, at: e.at, kind: e.kind, who: e.node.name, what: `lost ${who(e.peer)}, with ${count(e.count ?? 0, 'job')}`, why: e.reason });
    } else if (e.kind === 'process_step' && e.reason) { // The last step.
      if (e.context && e.outcome === 'asked') return; // Every canceled job of a pool ends like this.
      const left = e.count ? `; ${count(e.count, 'process')} could not be killed` : '';
      const what = e.context ? `${e.outcome} a worker` : (steps[e.outcome] ?? 'ended');
      this.#add({ key, at: e.at, kind: e.kind, who: who(e.peer), what, why: e.reason + left });
    }
  }

  #add(entry) {
    this.entries.push(entry);
    this.entries.sort((a, b) => b.at - a.at);
    this.entries.length = Math.min(this.entries.length, maxLosses);
  }

  view() {
    if (this.entries.length === 0) return note('No node or process has been lost.');
    return el('ol', { id: 'losses', className: 'scroll', tabIndex: 0, ariaLabel: 'Losses, newest first' }, this.entries.map((e) => el('li', { className: e.kind, data: { key: e.key } },
      el('span', { className: 'note' }, lasting(now() - e.at)),
      el('span', {}, name(e.who), ` ${e.what}`, el('span', { className: 'why' }, clean(e.why))))));
  }
}
