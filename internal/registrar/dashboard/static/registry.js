// The table of actors. The registrar filters and sorts it.

import { el, name } from './dom.js';
import { explain } from './explain.js';
import { Live, since } from './live.js';
import { button, card, machineLink, note, table } from './parts.js';
import { actorName, clean, count, lasting, number } from './text.js';

const stale = 15_000; // Milliseconds of silence that fill the bar.

export class Registry {
  // query has the filter and the order, which also stand in the address of the page.
  constructor(watch, { filter = '', sort = 'name' }) {
    this.watch = watch;
    this.filter = el('input', {
      id: 'filter', type: 'search', value: filter, placeholder: 'Filter', ariaLabel: 'Filter by name, node, endpoint, state or id', spellcheck: false, maxLength: 200,
      oninput: () => this.ask({ filter: this.filter.value }),
    });
    const rows = el('div');
    this.element = card('registry', 'Actors', el('div', { className: 'tools' }, this.filter), rows);
    this.live = new Live(rows, 'dashboard/actors', { filter, sort }, (answer) => this.view(answer));
  }

  // filterBy sets the filter.
  filterBy(text) {
    this.filter.value = text;
    this.filter.focus();
    this.ask({ filter: text });
  }

  ask(change) {
    Object.assign(this.live.query, change);
    history.replaceState(history.state, '', `?${new URLSearchParams(this.live.query)}`);
    this.live.refresh();
  }

  view({ total, selected, rows }) {
    if (rows.length === 0) return note(total ? 'No actor matches the filter.' : 'No actor is registered.');
    const { sort } = this.live.query;
    const by = (order, title) => button(title + (sort === order ? ' ↑' : sort === `-${order}` ? ' ↓' : ''), () => this.ask({ sort: sort === order ? `-${order}` : order }), '');
    const columns = { name: by('name', 'Actor'), by: by('node', 'Node'), command: 'Endpoints', took: by('state', 'State'), age: by('registered', 'Age'), heard: by('heard', 'Heard') };
    const some = total === selected ? '' : `${number(selected)} of `;
    return [
      el('p', { id: 'registry-note', className: 'note' }, `${some}${count(total, 'actor')}`, rows.length < selected && `, the first ${rows.length} shown`),
      el('div', { id: 'rows', className: 'scroll' }, table(columns, rows, (r) => this.row(r))),
    ];
  }

  row(r) {
    const node = this.watch.nodes.get(r.actor.node.uuid);
    const seen = node?.seen ?? r.node_last_seen;
    const silence = seen ? Math.max(0, since(seen)) : 0;
    const state = node?.state ?? r.state;
    const meter = el('meter', { max: stale, low: stale / 3, high: (stale * 2) / 3, optimum: 0, value: Math.min(silence, stale), ariaLabel: 'Silence of its node' });
    return [
      r.actor.uuid,
      button(name(actorName(r.actor.name)), () => explain(r.actor.uuid, r.actor, this.watch.nodes.get(r.actor.node.uuid)), 'link'),
      machineLink(r.actor.node.name),
      name((r.endpoints ?? []).map(clean).join(', '), { className: 'note' }),
      el('span', { className: state }, state === 'evicted' ? 'dead' : state),
      lasting(since(r.registered)),
      [seen ? lasting(silence) : 'by gossip', meter],
    ];
  }
}
