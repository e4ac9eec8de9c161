package dispatch

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

const (
	// maxParked is how many Await requests wait at a time. Further ones are answered at once.
	maxParked = 32 << 10
	// longRun is for how long a node has a run before its clients are sent there. They then need no polls, and learn the
	// end even while there is no dispatcher.
	longRun = time.Second
)

// A readerTable has the clients that wait for runs to begin or end. It also finds the runs that need such a client, and
// have been without one for too long.
type readerTable struct {
	cfg      *Config
	round    *round
	assigned *assignmentTable

	parked map[identity.UUID][]reader
	count  int
	due    map[identity.UUID]*readerTimeout // For each run that needs a reader.
	ended  []identity.UUID                  // The runs with parked readers that their nodes have ended since the last wake.
}

// newReaderTable returns an empty table of the clients that wait for queued runs to start.
func newReaderTable(cfg *Config, rd *round, assigned *assignmentTable) *readerTable {
	return &readerTable{
		cfg: cfg, round: rd, assigned: assigned,
		parked: make(map[identity.UUID][]reader),
		due:    make(map[identity.UUID]*readerTimeout),
	}
}

// A reader is an Await that has not been answered.
type reader struct {
	reply  string
	until  time.Time
	forEnd bool
}

func waitsForEnd(r reader) bool { return r.forEnd }

// await handles a long poll for the start of a run. If the run is still queued, the call is parked until that changes
// or the poll times out; clearing c.reply suppresses the immediate answer. A call is not parked if too many are, or if
// it only reports that the client left (r.Left is not zero). If the client reads the run's output (r.Attached), its
// poll also restarts the timeout after which a run without clients is canceled.
//
// Nodes send an Await without a run to learn whether a gateway, the node through which a client connects, is up, so the
// refusal includes that fact.
func (rt *readerTable) await(c *call, r *queue.Await) {
	id := r.Run
	e := rt.round.runAt(id)
	if e == nil {
		c.answer = refusal(queue.Unknown, "the queue has no run %v", id)
		c.answer.IsGatewayAway = r.Gateway != "" && !rt.liveNames().isAlive[r.Gateway]
		return
	}
	if r.ForEnd {
		rt.awaitEnd(c, r, e)
		return
	}
	c.answer.Run = publicRun(e)
	if !isQueued(e) {
		return
	}
	until := rt.round.now.Add(queue.Park)
	// Unattended is how long the run may wait without a client, and zero means forever. A client can vanish silently,
	// so its polls are kept short to prove that it is still there. Polls that timed out are answered at intervals of
	// maintainEvery.
	if d := e.Waiting.Unattended; d > 0 && r.Attached {
		until = rt.round.now.Add(min(d/2, maintainEvery))
		rt.attend(e, r, until)
	}
	if r.Left == 0 {
		rt.park(c, r, until)
	}
}

// awaitEnd handles a long poll for the end of the run e.
func (rt *readerTable) awaitEnd(c *call, r *queue.Await, e *store.Entry) {
	run := &e.Record.Run
	switch {
	case !run.Stored, r.Owner != "" && !journal.IsOwnedBy(run.By, r.Owner):
		return
	case !e.IsOpen():
		c.answer.End = wholeEnd(e)
	case rt.isLong(run.ID):
		return
	case r.Left != 0:
		c.answer.More = true
	default:
		rt.park(c, r, rt.round.now.Add(queue.Park))
	}
}

func (rt *readerTable) isLong(run identity.UUID) bool {
	a := rt.assigned.of(run)
	return a != nil && rt.round.now.Sub(a.since) >= longRun
}

// wholeEnd returns the end of the run e for an answer, or nil unless its node has reported all of it. e may be nil.
func wholeEnd(e *store.Entry) *journal.RunRecord {
	if e == nil || e.IsOpen() || e.Verdict != 0 {
		return nil
	}
	if e.Source != store.FromReport || e.Record.Run.Begun.IsZero() {
		return nil
	}
	return queue.WholeEnd(e.Record)
}

// park holds back the answer to c, unless too many wait.
func (rt *readerTable) park(c *call, r *queue.Await, until time.Time) {
	if rt.count < maxParked {
		rt.parked[r.Run] = append(rt.parked[r.Run], reader{c.reply, until, r.ForEnd})
		rt.count++
		c.reply = ""
	}
}

// noteEnd records that the attempt to which the run was assigned is over, and that no other follows.
func (rt *readerTable) noteEnd(run identity.UUID) {
	if len(rt.parked[run]) > 0 {
		rt.ended = append(rt.ended, run)
	}
}

// wake answers the long polls for the runs that have begun or ended in the round, which is committed. If the periodic
// maintenance is due, it also answers the polls that timed out, so that their clients ask again.
func (rt *readerTable) wake(isMaintenanceDue bool) {
	for _, id := range rt.ended {
		rt.answer(id, queue.Answer{End: wholeEnd(rt.round.runAt(id))}, waitsForEnd)
	}
	rt.ended = nil
	for id, e := range rt.round.writes {
		if len(rt.parked[id]) == 0 || e.IsWaiting() {
			continue
		}
		if slices.ContainsFunc(rt.parked[id], func(r reader) bool { return !r.forEnd }) {
			rt.answer(id, queue.Answer{Run: publicRun(e)}, func(r reader) bool { return !r.forEnd })
		}
		// The run has ended in the queue, or this is the report of a node that no longer has it, which the store may reject.
		if !e.IsOpen() {
			rt.answer(id, queue.Answer{}, waitsForEnd)
		}
	}
	if !isMaintenanceDue {
		return
	}
	for id := range rt.parked {
		if rt.isLong(id) {
			rt.answer(id, queue.Answer{}, waitsForEnd)
		}
		for _, forEnd := range []bool{false, true} {
			rt.answer(id, queue.Answer{More: forEnd}, func(r reader) bool { return r.forEnd == forEnd && rt.round.hasCome(r.until) })
		}
	}
}

// dismiss sends the clients that wait for ends to the nodes, because the term is over.
func (rt *readerTable) dismiss() {
	for id := range rt.parked {
		rt.answer(id, queue.Answer{}, waitsForEnd)
	}
}

// answer sends a to those parked long polls for id that isReady selects, and removes them.
func (rt *readerTable) answer(id identity.UUID, a queue.Answer, isReady func(reader) bool) {
	rt.parked[id] = slices.DeleteFunc(rt.parked[id], func(r reader) bool {
		if !isReady(r) {
			return false
		}
		rt.cfg.answer(r.reply, a)
		rt.count--
		return true
	})
	if len(rt.parked[id]) == 0 {
		delete(rt.parked, id)
	}
}
