// The processes that have joined the cluster only to call it.

import { byId, el, name, number, set, sync, write } from './dom.js';

// drawClients lists the clients, each with the number of contexts that it has open.
export function drawClients(clients, story) {
  byId('clients').hidden = clients.length === 0;
  const open = new Map();
  for (const { opener } of story.open()) open.set(opener?.node.uuid, (open.get(opener?.node.uuid) ?? 0) + 1);
  sync(byId('client-list'), clients, (c) => c.uuid,
    (c) => el('li', { data: { node: c.uuid } }, el('span', { className: 'dot' }), name(c.name), el('span', { className: 'note' })),
    (item, c) => {
      set(item, { class: c.state });
      write(item.lastChild, c.state === 'suspect' ? 'suspect' : open.has(c.uuid) ? `${number(open.get(c.uuid))} open` : 'idle');
    });
}
