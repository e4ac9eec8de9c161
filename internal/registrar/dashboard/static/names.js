// Finds pools, functions, schedules, machines, nodes and actors by their names.

import { get } from './api.js';
import { el, name } from './dom.js';
import { me } from './live.js';
import { link, machineLink } from './parts.js';
import { isGo, poolLink, typeName } from './pools.js';
import { scheduleLink } from './schedules.js';
import { actorName, poolName } from './text.js';

const maxEach = 8;

// findNames returns links to the things whose names have all words of text.
export async function findNames(text) {
  const words = text.toLowerCase().split(/\s+/).filter(Boolean);
  if (words.length === 0) return undefined;
  const has = (own) => words.every((word) => own.toLowerCase().includes(word));
  const ask = (mayAsk, path, query) => (mayAsk ? get(path, query).catch(() => ({})) : {}); // The list of runs reports an outage.
  const [{ pools = [] }, { rows = [] }, { nodes = [] }, { machines = [] }, { schedules = [] }] = await Promise.all([
    ask(me.cluster, 'v1/pools'), ask(me.cluster, 'dashboard/actors', { filter: text.replaceAll('/', ' ') }), ask(me.cluster, 'v1/nodes'),
    ask(me.machines, 'v1/machines'), ask(true, 'dashboard/schedules', { q: text }),
  ]);
  const isPool = (actor) => pools.some((pool) => pool.name === actor);
  const distinct = (all) => [...new Map(all.map((item) => [String(item), item])).values()];
  const functions = rows.filter((r) => isPool(r.actor.name)).flatMap((r) => (r.endpoints ?? []).map((e) => [r.actor.name, e]));
  const named = pools.filter((pool) => has(poolName(pool.name))).toSorted((a, b) => isGo(a) - isGo(b));
  const found = {
    ...Object.fromEntries(Object.entries(Object.groupBy(named, typeName)).map(([type, all]) => [type, all.map((pool) => poolLink(pool.name))])),
    Function: distinct(functions).filter(([pool, f]) => has(`${poolName(pool)}/${f}`)).map(([pool, f]) => poolLink(pool, f)),
    Schedule: schedules.filter((s) => has(s.name)).map(scheduleLink),
    Machine: machines.filter((m) => has(m.name)).map((m) => machineLink(m.name)),
    Node: distinct(nodes.map((n) => n.node.name)).filter((node) => has(node) && !machines.some((m) => m.name === node)).map(machineLink),
    Actor: distinct(rows.map((r) => r.actor.name)).filter((a) => !isPool(a) && has(actorName(a))).map((a) => link('actors', { name: a }, name(actorName(a)))),
  };
  const items = Object.entries(found).flatMap(([kind, links]) => links.slice(0, maxEach).map((a) => el('li', {}, el('span', { className: 'note' }, kind), ' ', a)));
  return items.length > 0 && el('ul', { id: 'names', ariaLabel: 'Other things with that name' }, items);
}
