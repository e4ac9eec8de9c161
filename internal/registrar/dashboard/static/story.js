// The cancels of a cluster, built from events.

const maxWaves = 400;
const together = 1000; // Milliseconds within which cancels for one reason are one. The registrar does the same.

export class Story {
  constructor() {
    this.clear();
  }

  clear() {
    this.waves = new Map(); // By cancel.
    this.isPartial = false; // The registrar has left out events of cancels.
  }

  add(e) {
    e.at = Date.parse(e.time);
    if (!e.wave || isPlainClose(e)) return;
    let wave = this.waves.get(e.wave);
    if (!wave) {
      wave = { id: e.wave, begin: e.at, hop: Infinity, told: new Set() };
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
    if (e.kind === 'cancel_reached' || e.kind === 'actor_canceled') wave.told.add(e.actor.uuid);
  }

  // stops returns the cancels, the newest first. What somebody cancels at the same time for the same reason, is one.
  stops() {
    const stops = [];
    const last = new Map();
    for (const wave of [...this.waves.values()].filter((w) => w.canceller).sort((a, b) => b.begin - a.begin)) {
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
const isStop = (wave) => Boolean(wave.worked || !wave.ended);

// isPlainClose reports whether an event only says that an opener has ended what it had opened, without a reason. Work
// that is done often ends so, but so does work that its opener has given up.
function isPlainClose(e) {
  const opener = e.opener ? e.actor : e.peer;
  return Boolean(e.context) && !e.origin && e.reason === 'requested' && e.canceller?.uuid === opener?.uuid;
}
