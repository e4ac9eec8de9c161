package dispatch

import (
	"math/rand/v2"
	"time"

	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// The runs of all entities of a kind wait in one queue, and are offered to the hosts of that kind. So a million keys cost
// no more than one name. Only the record of a run names its entity, which the node starts.

const (
	// returnPause is the least time for which a returned run of an entity is delayed. Up to three times as much is added.
	returnPause = time.Second
	// Limit (runs): Pause before a run asks again an entity that has not taken it: it grows up to {}. Runs of other keys pass it
	// meanwhile.
	maxReturnPause = time.Minute
	// movesPerPause is how much the version of a run grows, in about eight returns, until its pause gains a returnPause.
	movesPerPause = 32
	// Limit (runs): Pause before a run asks again an entity that has rejected it: it grows up to {}. Up to half is added
	// at random.
	maxRejectedPause = 30 * time.Second
)

// checkKind refuses a run or a schedule for an entity, if nothing shows that its kind has ever had a host, or if that is a
// pool which does not allow the owner.
func (pt *poolTable) checkKind(a *queue.Add) queue.Answer {
	subqueue := subqueueOf(&a.Record.Run)
	switch last := pt.lookup(subqueue.Actor).Pool; {
	case a.Checked:
		return queue.Answer{}
	case !pt.isKnown(subqueue.Actor):
		return refusal(queue.AskNode, "a node must check that the kind has a host")
	case !last.Allows(subqueue.Owner):
		return refuseOwner(subqueue.Owner)
	}
	return queue.Answer{}
}

// delayReturned delays the returned run e if it is that of an entity, or has come early, so that other runs can pass it. The pause
// grows as the run keeps returning, because each return raises its version, which has a limit. The time since its request
// would not do, since a run may have waited for a month before its first try.
func (rd *round) delayReturned(e *store.Entry, isEarly bool) {
	if isEarly || lease.IsEntity(e.Record.Run.Actor.Name) {
		least := min(returnPause*time.Duration(1+max(e.Record.Run.Moves, 0)/movesPerPause), maxReturnPause/4)
		rd.delay(e, least+rand.N(3*least))
	}
}

// delayRejected delays the run e, which its entity has rejected, and whose deploy wait is that long. Nothing tells when an
// entity has other code, so the run asks again, and ever less often.
func (rd *round) delayRejected(e *store.Entry, wait time.Duration) {
	left := e.Waiting.Deploy.Until.Sub(rd.now)
	pause := min(max((wait-left)/4, returnPause), maxRejectedPause)
	rd.delay(e, min(pause+rand.N(pause/2), left))
}

// waitOfRejected returns the explanation for users that the run e waits for its entity to get other code.
func waitOfRejected(e *store.Entry) *journal.Wait {
	w := &journal.Wait{Cause: journal.WaitNoPool, Pool: subqueueOf(&e.Record.Run).Actor, Text: "its entity lacks the endpoint, or does not take its arguments"}
	return withEndOfWait(w, &queue.Waiter{DeployUntil: e.Waiting.Deploy.Until}, time.Time{})
}

// delay lets the waiting run e be due after pause, or when it expires.
func (rd *round) delay(e *store.Entry, pause time.Duration) {
	r, w := &e.Record.Run, e.Waiting
	if expiry := expiryOf(r); !expiry.IsZero() {
		pause = min(pause, expiry.Sub(rd.now))
	}
	if pause > 0 {
		allowAlarms(w)
		w.IsDelayed, w.Pause = true, pause
		r.NotBefore = rd.timeAfter(pause)
	}
}
