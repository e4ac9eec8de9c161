package dispatch

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

const (
	// maxParked is how many Await requests wait at a time. Further ones are answered at once.
	maxParked = 32 << 10
)

// A readerTable has the clients that wait for runs to begin. It also finds the runs that need such a client, and
// have been without one for too long.
type readerTable struct {
	cfg   *Config
	round *round

	parked map[identity.UUID][]reader
	count  int
	due    map[identity.UUID]*readerTimeout // For each run that needs a reader.
}

// newReaderTable returns an empty table of the clients that wait for queued runs to start.
func newReaderTable(cfg *Config, rd *round) *readerTable {
	return &readerTable{
		cfg: cfg, round: rd,
		parked: make(map[identity.UUID][]reader),
		due:    make(map[identity.UUID]*readerTimeout),
	}
}

// A reader is an Await that has not been answered.
type reader struct {
	reply string
	until time.Time
}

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

// park holds back the answer to c, unless too many wait.
func (rt *readerTable) park(c *call, r *queue.Await, until time.Time) {
	if rt.count < maxParked {
		rt.parked[r.Run] = append(rt.parked[r.Run], reader{c.reply, until})
		rt.count++
		c.reply = ""
	}
}

// wake answers the long polls for the runs that have begun or ended in the round, which is committed. If the periodic
// maintenance is due, it also answers the polls that timed out, so that their clients ask again.
func (rt *readerTable) wake(isMaintenanceDue bool) {
	for id, e := range rt.round.writes {
		if len(rt.parked[id]) > 0 && !e.IsWaiting() {
			rt.answer(id, queue.Answer{Run: publicRun(e)}, func(reader) bool { return true })
		}
	}
	if !isMaintenanceDue {
		return
	}
	for id := range rt.parked {
		rt.answer(id, queue.Answer{}, func(r reader) bool { return rt.round.hasCome(r.until) })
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
