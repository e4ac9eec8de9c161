// The names of singletons and entities: who holds each, and why the last holder lost it.

import { byId, clean, count, el, lasting, name, sync, write } from './dom.js';

const maxLeases = 20;

export class Leases {
  list = { total: 0, leases: [] };

  async ask() {
    const answer = await fetch(`/v1/leases?limit=${maxLeases}`, { signal: AbortSignal.timeout(10_000) });
    if (answer.ok) this.list = await answer.json();
  }

  draw(now) {
    const { total, leases } = this.list;
    byId('leases').hidden = total === 0;
    write(byId('leases-note'), total > leases.length ? `${leases.length} of ${count(total, 'name')}. registrar list --leases lists all.` : count(total, 'name'));
    const cell = () => el('td', {}, el('bdi'));
    const age = (time) => (time ? lasting(now - Date.parse(time)) : '');
    sync(byId('lease-rows'), leases, (l) => l.name, (l) => el('tr', {}, el('td', {}, name(l.name)), cell(), cell(), cell(), cell()), (row, l) => {
      const texts = [l.holder?.name ?? 'nobody', age(l.since), l.last?.holder.name, l.last && `${age(l.last.at)} ago: ${l.last.why}`];
      for (const [i, text] of texts.entries()) write(row.children[i + 1].firstChild, clean(text));
    });
  }
}
