package gateway

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// How long a cancel waits for its call, and how many may wait.
const (
	earlyTime = time.Minute
	maxEarly  = 4096
)

// earlyCancels holds cancels that found no call. A call and its cancel are separate requests, so the call
// may still come. When there are too many, the oldest are dropped.
type earlyCancels struct {
	byID  map[identity.UUID]earlyCancel
	order []identity.UUID // The oldest first. Some may have been taken.
}

type earlyCancel struct {
	cause error
	at    time.Time
}

// add keeps the cancel of the call with that id.
func (e *earlyCancels) add(id identity.UUID, cause error, now time.Time) {
	for len(e.order) > 0 && (len(e.order) >= maxEarly || now.Sub(e.byID[e.order[0]].at) >= earlyTime) {
		delete(e.byID, e.order[0])
		e.order = e.order[1:]
	}
	if e.byID == nil {
		e.byID = make(map[identity.UUID]earlyCancel)
	}
	if _, ok := e.byID[id]; !ok {
		e.byID[id], e.order = earlyCancel{cause, now}, append(e.order, id)
	}
}

// take returns the cause of the cancel for a call that begins now, or nil.
func (e *earlyCancels) take(id identity.UUID, now time.Time) error {
	c := e.byID[id]
	delete(e.byID, id)
	if now.Sub(c.at) >= earlyTime {
		return nil
	}
	return c.cause
}
