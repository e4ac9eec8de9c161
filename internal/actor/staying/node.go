package staying

import (
	"context"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/transport"
)

// defaultGrace stands for the grace of a node that stops without a deadline.
const defaultGrace = 30 * time.Second

// A Notifier tells the servers that a node which stops needs them. Set its exported fields before its first use.
type Notifier struct {
	Bus        transport.Bus
	Realm      string
	Node       identity.UUID
	HoldsNames func() bool // Reports whether the node has entities or singletons, which need their leases to save.

	running sync.WaitGroup

	mu       sync.Mutex // Guards what follows.
	deadline time.Time
	isAlways bool               // The node needs the servers even without names.
	stop     context.CancelFunc // nil before Begin.
}

// Begin says that the node stops, and that its grace ends at deadline. A zero deadline keeps that of an earlier call.
// The node needs the servers while it holds names, or until [Notifier.End] if isAlways was ever set.
func (n *Notifier) Begin(deadline time.Time, isAlways bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isAlways = n.isAlways || isAlways
	if !deadline.IsZero() {
		n.deadline = deadline
	} else if n.deadline.IsZero() {
		n.deadline = time.Now().Add(defaultGrace)
	}
	if n.stop == nil {
		ctx, stop := context.WithCancel(context.Background())
		n.stop = stop
		n.running.Go(func() { n.run(ctx) })
	}
}

// End follows Begin, and lets the servers go. Later calls of Begin do nothing.
func (n *Notifier) End() {
	n.mu.Lock()
	n.stop()
	n.mu.Unlock()
	n.running.Wait()
}

func (n *Notifier) run(ctx context.Context) {
	var told time.Time // When the servers were last told of a need that is not over, or zero.
	for isOver := false; !isOver || !told.IsZero(); isOver = sleep.For(ctx, poll) != nil {
		switch left := n.left(); {
		case left > 0 && !isOver:
			if time.Since(told) >= noticeInterval {
				told = time.Now()
				n.tell(left)
			}
		case !told.IsZero():
			told = time.Time{}
			n.tell(0)
		}
	}
}

// left returns how long the node may still need the servers. It is not positive if the node does not need them now.
func (n *Notifier) left() time.Duration {
	holdsNames := n.HoldsNames()
	n.mu.Lock()
	defer n.mu.Unlock()
	if !holdsNames && !n.isAlways {
		return 0
	}
	return time.Until(n.deadline)
}

func (n *Notifier) tell(left time.Duration) {
	// The next notice repairs a loss, and silence ends the need, too.
	_ = n.Bus.Publish(noticeSubject(n.Realm, n.Node.String()), "", must.Get(cbor.Marshal(notice{left})))
}
