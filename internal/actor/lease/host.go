package lease

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// sharedName is the name of the voter that copies share (rule 19). No registrar can have it, because of its last space.
const sharedName = "shared voter "

const (
	// hostLease is how long a host answers after it has sent a write (rule 21). It is a part of the protocol.
	hostLease = 3 * time.Second
	// renewPause and watchPause are the times between two reads of a host, and of another copy.
	renewPause = 500 * time.Millisecond
	watchPause = 200 * time.Millisecond
	// maxWatchStep is how much of the time between two reads counts as watched. While the database stalls, the host
	// cannot renew either, and must get the chance to do so afterwards.
	maxWatchStep = 500 * time.Millisecond
	// headStart is how much earlier than other copies the dispatcher takes the row.
	headStart = time.Second
	// minStay is how long a host keeps the row that the dispatcher has failed to take.
	minStay = 5 * time.Second
	// reserve is how far the ceiling is above the highest fencing number. Each new host skips that many numbers. As
	// microseconds it is no more than watchPause, so that they do not run ahead of the database's clock.
	reserve = 200_000
)

// An instant is a reading of the clocks of a copy.
type instant struct {
	moment
	// elapsed also counts suspension, and so may jump ahead. That must only silence a host, and never end a promise.
	elapsed time.Duration
}

// A host is the state of one copy, which hosts the shared voter at times (rules 19 to 27). Its user reads the row again
// and again, and carries out the write that each read leads to before the next read.
type host struct {
	name     string
	maxLease time.Duration
	random   *rand.Rand

	seen       View          // By the last read, without the state.
	seenAt     time.Duration // When that read has returned.
	watched    time.Duration // For at least that long, the row has been as seen.
	wantsState bool          // The next read must include the state.

	tenure    *tenure // nil unless it has the row, or tries to take it.
	isStopped bool    // It takes the row no more.
	isUnfit   bool    // It does not take the row now.

	stranger      string        // The last voter of another name that it has heard.
	strangerUntil time.Duration // When the promises of that voter end.
}

// A tenure is the time for which one copy has the row.
type tenure struct {
	*voter
	id    int64
	run   string
	base  int64         // The version of the row before the take.
	until time.Duration // It answers before that, by instant.elapsed.
	stay  time.Duration // It does not give way before that.
	state []byte        // What it leaves; nil while it votes.
}

// A write is a change of the row.
type write struct {
	Row
	run  string
	sent time.Duration // By instant.elapsed. The statement is sent no earlier.
}

// read handles the result of a read, and returns the write that follows, or nil.
func (h *host) read(now instant, v View) *write {
	h.watch(now.since, v)
	hasAsked := h.wantsState
	h.wantsState = false
	if h.tenure != nil && h.tenure.isOver(v) {
		h.tenure = nil
	}
	switch {
	case h.tenure != nil:
		if v.Dispatcher == OtherCopy && now.since >= h.tenure.stay {
			h.tenure.leave(now.moment)
		}
	case h.isStopped || h.isUnfit || !h.hasWatched(v.HasState):
		return nil
	case v.HasState && !hasAsked:
		h.wantsState = true
		return nil
	default:
		if h.tenure = h.take(now.moment, v); h.tenure == nil {
			return nil
		}
	}
	return h.nextWrite(now)
}

// isOver reports whether the row neither names t, nor can still be taken by it (rule 20).
func (t *tenure) isOver(v View) bool { return v.Run != t.run || v.Host != t.id && v.Version != t.base }

// watch notes for how long the row has not changed.
func (h *host) watch(now time.Duration, v View) {
	if v.Run == h.seen.Run && v.Version == h.seen.Version {
		h.watched += min(now-h.seenAt, maxWatchStep)
	} else {
		h.watched = 0
	}
	v.State = nil
	h.seen, h.seenAt = v, now
}

// hasWatched reports whether the copy may take the row as it has seen it (rule 22).
func (h *host) hasWatched(hasState bool) bool {
	var need time.Duration
	if !hasState {
		need = stretch(hostLease)
	}
	if h.seen.Dispatcher != ThisCopy {
		need += headStart
	}
	return h.watched >= need
}

// take returns the tenure that follows v, or nil if it is too early. It is silent until a write has succeeded.
func (h *host) take(now moment, v View) *tenure {
	t := &tenure{id: h.random.Int64() | 1, run: v.Run, base: v.Version}
	t.voter = newVoter(newGroup(sharedName, 1, false), h.maxLease, v.Clock, h.random.Uint64(), true)
	if v.Ceiling < maxFence/2 { // A higher one comes from a wrong clock, and might leave no numbers for new terms.
		t.initial = max(t.initial, v.Ceiling)
	}
	t.ceiling = t.initial
	if !v.HasState || !t.restore(now, v.State) {
		if !h.hasWatched(false) {
			return nil
		}
		t.ready = now.since + max(t.wait(), v.Promise)
	}
	t.ready = max(t.ready, h.strangerUntil)
	if v.Dispatcher == OtherCopy {
		t.stay = now.since + minStay
	}
	return t
}

// nextWrite returns the write that takes, renews or frees the row.
func (h *host) nextWrite(now instant) *write {
	t := h.tenure
	high, _ := t.bounds(now.moment)
	row := Row{Version: h.seen.Version + 1, Name: h.name, Promise: t.promise(now.since), Ceiling: max(t.ceiling, high), State: t.state}
	if t.state == nil {
		row.Host, row.Ceiling = t.id, max(t.ceiling, high+reserve)
	}
	return &write{row, t.run, now.elapsed}
}

// wrote notes that w has succeeded. A write that has failed needs no notice, because the next read shows its effect.
func (h *host) wrote(w *write) {
	if w.Host == 0 {
		h.tenure = nil
		return
	}
	h.tenure.until, h.tenure.ceiling = w.sent+hostLease, w.Ceiling
}

// pause returns the time before the next read.
func (h *host) pause(now instant) time.Duration {
	switch {
	case h.wantsState:
		return 0
	case h.voting(now) != nil:
		return renewPause
	}
	return watchPause
}

// voting returns the voter if this copy may answer now (rule 21), and otherwise nil.
func (h *host) voting(now instant) *voter {
	if t := h.tenure; t != nil && t.state == nil && now.elapsed < t.until {
		return t.voter
	}
	return nil
}

// handle returns the answers to r.
func (h *host) handle(now instant, r *request) []letter {
	v := h.voting(now)
	if v == nil {
		return nil
	}
	v.handle(now.moment, r)
	letters := v.letters()
	for i := range letters {
		letters[i].Problem, letters[i].Wait = h.problem(now.since), max(v.ready-now.since, 0)
	}
	return letters
}

// expire removes the lessees whose time is over, and returns the news for nodes that wait for their names.
func (h *host) expire(now instant) []letter {
	v := h.voting(now)
	if v == nil {
		return nil
	}
	v.expire(now.moment)
	return v.letters()
}

// hearStranger notes that a registrar votes by the other rules (rule 27).
func (h *host) hearStranger(now time.Duration, name string) {
	h.stranger, h.strangerUntil = name, now+stretch(h.maxLease+MaxMargin)
	if t := h.tenure; t != nil {
		t.ready = max(t.ready, h.strangerUntil)
	}
}

// problem returns why the voter must grant no new names, or "".
func (h *host) problem(now time.Duration) string {
	if now >= h.strangerUntil {
		return ""
	}
	return fmt.Sprintf("registrar %s votes apart from the copies that share the database; stop it, or start it with their secret", h.stranger)
}

// stop ends the voting for good. The copy still has to free the row, unless its tenure is nil.
func (h *host) stop(now moment) {
	h.isStopped = true
	if h.tenure != nil {
		h.tenure.leave(now)
	}
}

// leave ends the voting (rule 24).
func (t *tenure) leave(now moment) {
	if t.state == nil {
		t.state = t.save(now)
	}
}

// promise returns how long the promises of v may last after its last answer, however late that comes (rule 23).
func (v *voter) promise(now time.Duration) time.Duration {
	longest := max(v.wait(), v.ready-now)
	for _, s := range v.lessees {
		longest = max(longest, s.until-now)
	}
	return longest
}
