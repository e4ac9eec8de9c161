// The overview: what runs, waits and has failed, what needs attention, and who stopped what. A user who may not observe
// the cluster sees only their own work.

import { get, Refusal } from '../api.js';
import { batchTable } from '../batches.js';
import { el, name, patch } from '../dom.js';
import { showJobs } from '../jobs.js';
import { Live, me, poll } from '../live.js';
import { card, figures, heading, link, machineLink, note, warning } from '../parts.js';
import { poolLink, poolTable, troubles, typeName, warnings } from '../pools.js';
import { failedStates, runTable } from '../runs.js';
import { scheduleLink } from '../schedules.js';
import { showStops } from '../stops.js';
import { clean, number } from '../text.js';
import { Watch } from '../watch.js';

const few = 5; // Rows of each table.

export function show(main) {
  const slot = (props) => main.appendChild(el('div', props));
  const size = el('ul', { id: 'size' });
  main.append(heading(me.cluster ? 'Overview' : `Work of ${me.owner}`, undefined, size));
  new Live(slot({ className: 'totals' }), 'dashboard/totals', {}, totals);
  const attention = new Attention(slot());
  new Live(slot(), 'dashboard/runs', { state: failedStates, limit: few }, ({ runs }) => runs.length > 0 && card('failures', 'Latest failures', all('failures', {}), runTable(runs)));
  showStops(slot());
  if (me.cluster) showCluster(size, attention);
  showJobs(slot());
  new Live(slot(), 'dashboard/runs', { limit: 2 * few }, ({ runs, doubt }) => card('runs', 'Latest runs', all('runs', {}),
    warning(doubt, 'Some may be missing. '),
    runs.length > 0 ? runTable(runs) : note('There is no run yet. ', el('code', {}, 'tandem exec -d POOL'), ' starts one.')));
  new Live(slot(), 'dashboard/batches', { limit: few }, ({ batches }) => batches?.some((b) => b.id) && card('batches', 'Batches', all('batches', {}), batchTable(batches)));
  new Live(slot(), 'dashboard/attention', {}, ({ attention: found, doubt }) => {
    for (const kind of ['machine', 'schedule']) attention.set(kind, found.filter((a) => a.kind === kind).map(failing));
    return warning(doubt, 'A failing machine or schedule may go unnoticed. ');
  }, () => 10_000);
  attention.follow('dashboard/schedules?troubled=true', 'schedules', troubled);
  if (!me.cluster) return;
  new Live(slot(), 'v1/pools', {}, (answer) => pools(answer, attention));
  if (!me.machines) return;
  attention.follow('v1/machines', 'machines', ({ machines }) => machines.filter((m) => m.state === 'absent' && !m.remove_after)
    .map((m) => item('Machine ', machineLink(m.name), 'it is absent')));
}

const all = (path, query) => el('div', { className: 'tools' }, link(path, query, 'Show all'));

function totals({ running, waiting, failed, doubt }) {
  const text = ({ n, more }) => number(n) + (more ? '+' : '');
  return [
    figures(
      ['total-running', text(running), 'running', 'runs', { state: 'running,unknown' }],
      ['total-waiting', text(waiting), 'waiting', 'runs', { state: 'queued' }],
      ['total-failed', text(failed), 'failed in the last day', 'runs', { state: failedStates, within: '24h' }]),
    warning(doubt, 'These figures may be too low. '),
  ];
}

// An Attention is the section with what an operator should look at. Several sources fill it.
class Attention {
  #items = new Map();

  constructor(slot) {
    this.slot = slot;
  }

  // set replaces the items of a source, of which it shows no more than most.
  set(source, items, most = few) {
    const all = items.filter(Boolean);
    this.#items.set(source, all.length > most ? [...all.slice(0, most), note(`And ${number(all.length - most)} more.`)] : all);
    const shown = [...this.#items.values()].flat().map((e) => e.cloneNode(true));
    patch(this.slot, shown.length > 0 && card('attention', 'Needs attention', undefined, shown));
  }

  // follow keeps the items of a route up to date. what names them.
  follow(path, what, items) {
    poll(async (signal) => {
      try {
        this.set(path, items(await get(path, {}, signal)));
      } catch (error) {
        if (!(error instanceof Refusal)) throw error;
        this.set(path, [warning(error.message, `The state of ${what} is unknown. `)]);
      }
      return 10_000;
    });
  }
}

const item = (kind, subject, why) => el('p', { className: 'warning' }, kind, subject, `: ${clean(why)}.`);

// troubled returns the items for the first schedules that cannot queue a run, or have a warning.
function troubled({ schedules }) {
  const items = schedules.map((s) => item('Schedule ', scheduleLink(s), s.reason));
  if (items.length <= few) return items;
  return [...items.slice(0, few - 1), el('p', { className: 'warning' }, link('schedules', { troubled: true }, 'More schedules'), ' need attention.')];
}

// failing returns the item for a machine or a schedule that keeps failing. Its link leads to these failures.
function failing({ kind, machine, schedule, owner, text }) {
  if (kind === 'schedule') return item('Schedule ', scheduleLink({ name: schedule, owner }), text);
  return item('Machine ', me.cluster ? machineLink(machine) : link('failures', { machine }, name(machine)), text);
}

// showCluster shows the size of the cluster. It reports silent nodes to attention.
function showCluster(size, attention) {
  const figure = (n, what) => el('li', {}, link('machines', {}, el('strong', { id: `total-${what}s` }, number(n)), ` ${what}${n === 1 ? '' : 's'}`));
  const watch = new Watch(() => {
    const { health } = watch;
    attention.set('nodes', health.nodes.filter((n) => n.state === 'suspect').map((n) => item('Node ', machineLink(n.name), 'it does not answer')));
    patch(size, figure(health.up, 'node'), figure(health.actors, 'actor'));
  });
}

// pools lists the pools at which the most jobs wait. It reports the troubles of all pools and of the queue to attention.
function pools(answer, attention) {
  attention.set('queue', warnings(answer), Infinity);
  attention.set('pools', answer.pools.filter(troubles).map((pool) => item(`${typeName(pool)} `, poolLink(pool.name), troubles(pool))));
  const busiest = answer.pools.toSorted((a, b) => b.waiting - a.waiting || b.running - a.running || (b.last_hour?.ended ?? 0) - (a.last_hour?.ended ?? 0)).slice(0, few);
  return busiest.length > 0 && card('pools', 'Pools and actors', all('pools', {}), poolTable(busiest));
}
