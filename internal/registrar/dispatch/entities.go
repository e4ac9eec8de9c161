package dispatch

import (
	"math/rand/v2"
	"time"

	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// The runs of all entities of a kind wait in one queue, and are offered to the hosts of that kind. So a million keys cost
// no more than one name. Only the record of a run names its entity, which the node starts.

// returnPause is the least time for which a returned run of an entity is delayed. Up to three times as much is added.
const returnPause = time.Second

// checkKind refuses a run or a schedule for an entity, if nothing shows that its kind has ever had a host, or if that is a
// pool which does not allow the owner.
func (pt *poolTable) checkKind(a *queue.Add) queue.Answer {
	subqueue := subqueueOf(&a.Record.Run)
	switch last := pt.lookup(subqueue.Actor).Pool; {
	case a.Waiting.Extras().DeployWait > 0:
		return refusal(queue.Invalid, "the run of an entity cannot wait for a deploy, because its key decides where it works; leave out deploy-wait")
	case a.Checked:
		return queue.Answer{}
	case !pt.isKnown(subqueue.Actor):
		return refusal(queue.AskNode, "a node must check that the kind has a host")
	case !last.Allows(subqueue.Owner):
		return refuseOwner(subqueue.Owner)
	}
	return queue.Answer{}
}

// delayReturned delays the returned run e if it is that of an entity, so that the runs of other keys can pass it.
func (rd *round) delayReturned(e *store.Entry) {
	if lease.IsEntity(e.Record.Run.Actor.Name) {
		rd.delay(e, returnPause+rand.N(3*returnPause))
	}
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
