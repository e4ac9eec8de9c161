package runner

import (
	"context"

	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// adoptMachine sets the uplink of a program that has joined a server through its own [cluster.Config]. Its node then obeys
// the policy of its machine. The returned ctx ends if that is removed, and release then returns the reason.
func (n *Node) adoptMachine(ctx context.Context) (_ context.Context, release func() error) {
	u := n.cluster.Internal(door.Key{}).TakeOverUplink()
	if u == nil {
		return ctx, func() error { return nil }
	}
	n.cfg.Keys = u.Keys
	n.moveNotes(u.Homes())
	n.uplink = Uplink{IsTunneled: u.IsTunneled, Boot: u.Boot, Removed: u.Removed.Done(), Policy: u.AskPolicy}
	ctx, stop := context.WithCancelCause(ctx)
	unwatch := context.AfterFunc(u.Removed, func() { stop(context.Cause(u.Removed)) })
	return ctx, func() error {
		unwatch()
		stop(nil)
		return context.Cause(u.Removed)
	}
}

// moveNotes tells the notes of the node the results of [enroll.Member.Homes].
func (n *Node) moveNotes(home string, earlier []string) {
	if n.successor != nil && home != "" {
		n.successor.MoveTo(home, earlier)
	}
}

// hearServers passes the lists of servers that the node gets on to its uplink, until stop is called.
func (n *Node) hearServers() (stop func()) {
	if n.uplink.Hear != nil {
		subject := enroll.ServersSubject(n.cfg.Realm, n.cluster.ID().Node.UUID.String())
		// After a failure, the machine still asks for the servers from time to time.
		if stop, err := queue.ClientOf(n.cluster.Internal(door.Key{}).Journal()).Bus.Subscribe(subject, "", n.uplink.Hear); err == nil {
			return stop
		}
	}
	return func() {}
}
