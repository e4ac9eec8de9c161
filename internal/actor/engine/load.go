package engine

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// An outbox holds the messages without an answer that the node has yet to deliver.
type outbox interface {
	Pending(add func(target *identity.ActorID, messages int, since time.Time))
}

// SetOutbox lets the node count the messages that wait in o.
func (n *Node) SetOutbox(o outbox) { n.outbox.Store(o) }

// Load says what runs and waits on the node for each name, except in pools, which describe that themselves. It lists the
// running jobs of the name jobsOf. The entities of a kind have one name.
func (n *Node) Load(jobsOf string, isPool func(name string) bool) map[string]*work.Actor {
	all := make(map[string]*work.Actor)
	of := func(name string) *work.Actor {
		if all[name] == nil {
			all[name] = &work.Actor{Name: name}
		}
		return all[name]
	}
	wait := func(actor *identity.ActorID, jobs int, since time.Time) {
		w := &of(actorname.Queue(actor.Name)).Work
		w.Waiting += jobs
		w.Waits = []work.Wait{{Age: max(time.Since(since), work.LongestWait(w.Waits))}}
	}
	n.eachWait(wait)
	for _, s := range n.Links.allSides() {
		child, about := s.AsChild(), s.Trail().About
		if child == nil || child.IsOfService() {
			continue
		}
		name := actorname.Queue(about.Me.Name)
		if isPool(name) || calls.IsInternal(name, about.Endpoint) {
			continue
		}
		since, isWaiting := child.Progress()
		if isWaiting {
			wait(&about.Me, 1, since)
			continue
		}
		a := of(name)
		a.Running++
		if name == jobsOf {
			if since.IsZero() {
				since = s.Trail().Began()
			}
			a.Work.Jobs = append(a.Work.Jobs, work.Job{Context: about.Context, Opener: about.Peer, Endpoint: about.Endpoint, Since: since})
		}
	}
	for _, topic := range n.Topics.work() {
		all[topic.Name] = &topic
	}
	return all
}

// eachWait calls add for the jobs that wait on this node and have no context yet: runs that wait for their limit, and
// messages that wait for earlier ones. add is called with locks held.
func (n *Node) eachWait(add func(actor *identity.ActorID, jobs int, since time.Time)) {
	if o, ok := n.outbox.Load().(outbox); ok {
		o.Pending(add)
	}
	t := n.Slots
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, s := range t.expected {
		if !s.report.IsGranted {
			add(&key.actor.ID, 1, s.boundAt)
		}
	}
}
