// The worker pools: a square for each worker, and the number of waiting jobs.

import { byId, count, el, name, number, set, sync, who, write } from './dom.js';

const states = ['busy', 'idle', 'starting', 'ending'];
const maxSquares = 64;

export function drawPools(pools, names, explain) {
  byId('pools').hidden = pools.length === 0;
  byId('pool-names').hidden = names.length === 0;
  sync(byId('pool-names'), names, (n) => n.name, (n) => el('li', {}, name(n.name), ' ', el('span', { className: 'note' })), (item, n) => {
    const wait = `${count(n.waiting, 'job')} ${n.waiting === 1 ? 'waits' : 'wait'}`;
    const full = pools.filter((p) => p.actor.name === n.name && p.reason).length;
    let down = n.down > full ? `, no working worker on ${count(n.down - full, 'node')}` : '';
    if (full) down += `, cannot store files on ${count(full, 'node')}`;
    write(item.lastChild, `${number(n.busy)} of ${count(n.workers, 'worker')} busy on ${count(n.nodes, 'node')}, ${wait}${down}`);
    item.classList.toggle('down', Boolean(n.down));
  });
  sync(byId('pool-list'), pools, (p) => p.actor.uuid, (p) => {
    const button = el('button', { type: 'button' }, name(who(p.actor)));
    button.addEventListener('click', () => explain(p.actor.uuid, p.actor));
    return el('li', {}, button, el('span', { className: 'workers', ariaHidden: 'true' }), el('span', { className: 'note' }));
  }, (item, p) => {
    const [, workers, note] = item.children;
    const squares = states.flatMap((state) => Array(Math.min(p[state] ?? 0, maxSquares)).fill(state));
    while (squares.length < Math.min(p.workers, maxSquares)) squares.push('none'); // Not started yet, or stopped.
    sync(workers, [...squares.slice(0, maxSquares).entries()], ([i]) => i, () => el('i'), (square, [, state]) => set(square, { class: state }));
    const parts = [p.down ? (p.reason ?? 'no working worker') : `${number(p.busy ?? 0)} of ${count(p.workers, 'worker')} busy`];
    if (p.concurrency > 1 && !p.down) parts.push(`${number(p.running ?? 0)} of ${count(p.workers * p.concurrency, 'job')} running`);
    if (p.waiting) parts.push(`${count(p.waiting, 'job')} waiting`);
    if (p.failed) parts.push(`${count(p.failed, 'worker')} failed`);
    write(note, parts.join(', '));
    item.classList.toggle('down', Boolean(p.down));
  });
}
