package engine

import (
	"context"
	"fmt"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// The queue keeps runs apart while it hears of their handlers. But it gives up a run whose manager has died or was cut
// off, although the handler may go on. So the node of that handler keeps them apart, too.

var errOverlap = fmt.Errorf("%w: the handler of an earlier attempt, or of a run with the same unique text or group, has not returned", fault.ErrBusy)

// An exclusion is something that at most one running handler has. It is a run, or a unique text or group of an owner.
type exclusion struct {
	run                  identity.UUID
	owner, unique, group string
}

func exclusionsOf(a *goworker.Attempt) []exclusion {
	all := append(make([]exclusion, 0, 3), exclusion{run: a.Run})
	if a.Unique != "" {
		all = append(all, exclusion{owner: a.Owner, unique: a.Unique})
	}
	if a.Group != "" {
		all = append(all, exclusion{owner: a.Owner, group: a.Group})
	}
	return all
}

// exclude records that the handler of a begins, or refuses that. t.mu is held.
func (t *SlotTable) exclude(a *goworker.Attempt) error {
	all := exclusionsOf(a)
	for _, x := range all {
		if t.excluded[x] {
			return errOverlap
		}
	}
	if t.excluded == nil {
		t.excluded = make(map[exclusion]bool)
	}
	for _, x := range all {
		t.excluded[x] = true
	}
	return nil
}

// readmit undoes exclude after the handler of a has returned. t.mu is held.
func (t *SlotTable) readmit(a *goworker.Attempt) {
	for _, x := range exclusionsOf(a) {
		delete(t.excluded, x)
	}
}

// serveHandler is [goworker.HandlerEndpoint].
func (n *Node) serveHandler(_ context.Context, _ driver.Peer, arg []byte) ([]byte, error) {
	if len(arg) != len(identity.UUID{}) {
		return nil, fmt.Errorf("%w: %q is only for managers of runs", fault.ErrMisuse, goworker.HandlerEndpoint)
	}
	n.Slots.mu.Lock()
	defer n.Slots.mu.Unlock()
	if n.Slots.excluded[exclusion{run: identity.UUID(arg)}] {
		return arg, nil
	}
	return nil, nil
}
