// The history that the timeline shows, built from events: tasks, and cancels with everything that
// they reached.

const maxTasks = 2000;
const maxWaves = 400;
const maxOmissions = 1000; // Counts of failures that were left out, about one for each second.
const together = 1000; // Milliseconds within which cancels for one reason are one. The registrar does the same.
const margin = 3000; // Milliseconds by which a count may be older than its answer, and clocks may differ.

export class Story {
  constructor() {
    this.clear();
  }

  clear() {
    this.tasks = new Map(); // By context.
    this.waves = new Map(); // By cancel.
    this.omitted = []; // How many failures were left out, and until when.
    this.partial = 0; // When the registrar last left out events.
    this.forgotten = 0; // The time of the newest task for which there was no room.
  }

  add(e) {
    e.at = Date.parse(e.time);
    if (e.context) this.#task(e);
    if (e.kind === 'run_ended') this.#run(e);
    if (e.kind === 'cancel_reached' && !e.context && e.endpoint && isTimeout(e)) { // A job has not got a worker in time.
      this.#keep({ id: e.actor.uuid, endpoint: e.endpoint, actor: e.actor, opener: e.actor, begin: e.at, end: e.at, outcome: 'deadline' });
    }
    if (e.wave) this.#wave(e);
  }

  // omit takes note of the events that a message has left out. now is when it has arrived.
  omit(news, now) {
    if (news.left) this.partial = now;
    if (news.failed) this.#omitFailures(news.failed, Date.parse(news.until));
  }

  #omitFailures(count, until) {
    const last = this.omitted.at(-1);
    if (last && Math.abs(until - last.until) < together) last.count += count;
    else this.omitted = [...this.omitted.slice(-maxOmissions), { count, until }];
  }

  // task begins or ends a task. An end needs no opening: calls have none, and that of a task may be left out.
  #task(e) {
    if (e.kind !== 'context_opened' && e.kind !== 'context_ended') return;
    const [actor, opener] = e.opener ? [e.peer, e.actor] : [e.actor, e.peer];
    const task = this.tasks.get(e.context) ?? { id: e.context, endpoint: e.endpoint, actor, opener, begin: e.at - (e.took_ms ?? 0) };
    const run = this.tasks.get(opener?.uuid);
    if (run?.isRun && run.actor.uuid === actor.uuid) { // Its context takes its place.
      this.tasks.delete(run.id);
      end(task, run.end, run.outcome);
    }
    if (e.kind === 'context_ended') end(task, e.at, outcomeOf(e));
    if (task.outcome === 'refused') this.tasks.delete(task.id); // Nothing has run, and the opener may ask elsewhere.
    else this.#keep(task);
  }

  // run shows the failure of a run whose work has not failed, or has no events.
  #run(e) {
    if (e.outcome === 'ok' || e.outcome === 'canceled' || !e.peer?.node) return;
    const id = e.actor.uuid;
    let task = [...this.tasks.values()].findLast((t) => t.opener?.uuid === id && t.actor.uuid === e.peer.uuid);
    task ??= { id, isRun: true, endpoint: e.endpoint, actor: e.peer, opener: e.actor, begin: e.at };
    if (!task.end || task.guessed || manner(task) !== 'failed') {
      Object.assign(task, { end: Math.max(e.at, task.begin), outcome: e.outcome, guessed: false });
    }
    this.#keep(task);
  }

  // keep stores a task. If there are too many, it forgets the oldest of those that matter least.
  #keep(task) {
    this.tasks.set(task.id, task);
    if (this.tasks.size <= maxTasks) return;
    let least;
    for (const t of this.tasks.values()) {
      if (!least || weight(t) < weight(least)) least = t;
      if (weight(least) === 0) break;
    }
    this.tasks.delete(least.id);
    this.forgotten = Math.max(this.forgotten, least.end ?? task.begin);
    if (manner(least) === 'failed') this.#omitFailures(1, least.end);
  }

  // since returns at most limit of the tasks that have run after begin, and for which fits is true. Failed and running
  // ones come first. note says what is left out, or is empty.
  since(begin, limit, fits = () => true) {
    const all = [...this.tasks.values()].filter((t) => !t.end || t.end > begin);
    const tasks = all.filter(fits).sort((a, b) => weight(b) - weight(a) || b.begin - a.begin).slice(0, limit);
    const failures = (list) => list.filter((t) => manner(t) === 'failed').length;
    const failed = this.omitted.reduce((sum, o) => sum + (o.until > begin ? o.count : 0), failures(all) - failures(tasks));
    const isPartial = tasks.length < all.length || Math.max(this.partial, this.forgotten) > begin;
    const note = failed ? `${failed.toLocaleString('en')} failed ${failed === 1 ? 'call is' : 'calls are'} left out` : '';
    return { tasks, note: note || (isPartial ? 'some events are left out' : '') };
  }

  #wave(e) {
    if (isPlainClose(e)) return;
    let wave = this.waves.get(e.wave);
    if (!wave) {
      wave = { id: e.wave, begin: e.at, hop: Infinity, hops: new Map(), told: new Set() };
      this.waves.set(e.wave, wave);
      if (this.waves.size > maxWaves) this.waves.delete(this.waves.keys().next().value);
    }
    wave.begin = Math.min(wave.begin, e.at);
    const hop = e.hop ?? 0;
    if (hop > 0 && hop < wave.hop && e.canceller) {
      const reason = e.origin_reason ?? (e.cause || e.reason);
      Object.assign(wave, { hop, canceller: e.origin ?? e.canceller, reason: reason === 'requested' ? '' : reason, target: e.kind === 'cancel_requested' ? e.peer : e.actor });
    }
    if (e.kind === 'cancel_reached' || e.count > 0) wave.worked = true;
    if (e.kind === 'actor_canceled') wave.ended = true;
    if (e.kind === 'cancel_requested') this.#hop(wave, e.actor, e.peer, e.at, false);
    if (e.kind === 'cancel_reached') this.#hop(wave, e.opener ? e.peer : (e.canceller ?? e.peer), e.actor, e.at, true);
    if (e.kind === 'actor_canceled') this.#hop(wave, e.canceller, e.actor, e.at, true);
  }

  #hop(wave, from, to, at, told) {
    if (!from || !to) return;
    const key = from.uuid + to.uuid;
    const hop = wave.hops.get(key) ?? { id: wave.id + key, wave, from, to, at, told: false };
    hop.told ||= told;
    wave.hops.set(key, hop);
    if (told) wave.told.add(to.uuid);
  }

  // bury ends the tasks of nodes that are gone, which send no more events. If only the opener is gone, the task may
  // have ended in any way.
  bury(gone, at) {
    for (const task of this.open()) {
      if (gone.has(task.actor.node.uuid)) guess(task, at, 'lost');
      else if (gone.has(task.opener?.node.uuid)) guess(task, at, 'unknown');
    }
  }

  // count corrects the tasks by the list of running contexts, which was requested at the time
  // asked. Events may be incomplete.
  count(census, at) {
    const silent = new Set((census.silent ?? []).map((n) => n.uuid));
    const running = new Set();
    for (const c of census.contexts) {
      running.add(c.context);
      const task = this.tasks.get(c.context);
      if (!task) this.#keep({ id: c.context, endpoint: c.endpoint, actor: c.actor, opener: c.opener, begin: Date.parse(c.since) });
      else if (task.guessed && task.end < at - margin) Object.assign(task, { end: undefined, outcome: undefined, guessed: false });
    }
    const whole = census.total <= census.contexts.length;
    for (const task of this.tasks.values()) {
      if (whole && !task.end && task.begin < at - margin && !running.has(task.id) && !silent.has(task.actor.node.uuid)) {
        guess(task, at, 'unknown');
      }
    }
  }

  open() {
    return [...this.tasks.values()].filter((task) => !task.end);
  }

  // hops returns the steps of a cancel from one actor to the next. depth counts the steps before.
  static hops(wave) {
    const depths = new Map([[wave.canceller.uuid, 0]]);
    const hops = [...wave.hops.values()].sort((a, b) => a.at - b.at);
    for (const hop of [...hops, ...hops]) { // Twice, since clocks differ, and a step may seem older than its cause.
      if (depths.has(hop.from.uuid) && !depths.has(hop.to.uuid)) depths.set(hop.to.uuid, depths.get(hop.from.uuid) + 1);
    }
    for (const hop of hops) hop.depth = Math.min(depths.get(hop.from.uuid) ?? 0, 8);
    return hops;
  }

  // sorted returns the waves of all cancels, the newest first.
  sorted() {
    return [...this.waves.values()].filter((w) => w.canceller).sort((a, b) => b.begin - a.begin);
  }

  // stops returns the cancels, the newest first. What somebody cancels at the same time for the same reason, is one.
  stops() {
    const stops = [];
    const last = new Map();
    for (const wave of this.sorted()) {
      const key = `${wave.canceller.uuid} ${wave.reason}`;
      const stop = last.get(key);
      if (stop && stop.oldest - wave.begin < together) {
        stop.oldest = wave.begin;
        stop.targets.set(wave.target.uuid, wave.target);
        stop.stopped ||= isStop(wave);
        for (const id of wave.told) stop.told.add(id);
        continue;
      }
      const { id, begin, canceller, reason, target } = wave;
      const stopped = isStop(wave);
      const first = { id, begin, oldest: begin, canceller, reason, stopped, targets: new Map([[target.uuid, target]]), told: new Set(wave.told) };
      last.set(key, first);
      stops.push(first);
    }
    return stops;
  }
}

// isStop reports whether a cancel has stopped work. Otherwise an actor has ended that had nothing to do.
export const isStop = (wave) => Boolean(wave.worked || !wave.ended);

// end records the end of a task. The first outcome that is known stays, unless it is ok: the result may not have arrived.
function end(task, at, outcome) {
  if (!task.end || task.guessed || task.outcome === 'ok') Object.assign(task, { end: Math.max(at, task.begin), outcome, guessed: false });
}

// guess ends a task for which no event has said so. Such an event still counts if it comes.
function guess(task, at, outcome) {
  Object.assign(task, { end: Math.max(at, task.begin), outcome, guessed: true });
}

// timeouts matches the reasons with which Go, a run and a gateway cancel work that takes too long.
const timeouts = /^(context deadline exceeded$|not done within |the gateway allows .* without X-Request-Timeout)/;
const isTimeout = (e) => timeouts.test(e.origin_reason ?? e.reason ?? '');

// outcomeOf returns the outcome of a context. Nodes report a timeout and a plain close as cancels.
function outcomeOf(e) {
  if (e.outcome !== 'canceled') return e.outcome;
  if (isPlainClose(e)) return 'closed';
  return isTimeout(e) ? 'deadline' : 'canceled';
}

// isPlainClose reports whether an event only says that an opener has ended what it had opened, without a reason. Work
// that is done often ends so, but so does work that its opener has given up.
function isPlainClose(e) {
  const opener = e.opener ? e.actor : e.peer;
  return Boolean(e.context && e.wave) && !e.origin && e.reason === 'requested' && e.canceller?.uuid === opener?.uuid;
}

// manner returns the state of a task: running, ok, canceled, failed, or unknown if nothing says whether it did its work.
export function manner(task) {
  if (!task.end) return 'running';
  if (task.outcome === 'ok') return 'ok';
  if (task.outcome === 'unknown' || task.outcome === 'closed') return 'unknown';
  return task.outcome === 'canceled' ? 'canceled' : 'failed';
}

const weights = { ok: 0, unknown: 0, canceled: 1, running: 2, failed: 2 };

// weight says how much it matters that a task is shown.
const weight = (task) => weights[manner(task)];
