package lease

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

const (
	benchStep = 50 * time.Millisecond
	startWait = 14 * time.Second // A little more than a voter waits after its start.
)

// A bench runs voters and holders step by step, with only the faults that a test makes.
type bench struct {
	*testing.T
	now    time.Duration
	voters map[string]*benchVoter // Those that run.
	nodes  []*benchNode
}

type benchVoter struct {
	*voter
	start time.Duration
	wrong time.Duration // How far its clock is ahead.
	sees  *Others       // If nil, gossip shows the voters that run.
}

type benchNode struct {
	*holder
	reaches []string // If nil, all voters.
}

// newBench returns a bench with voters whose wait is over.
func newBench(t *testing.T, voters ...string) *bench {
	b := &bench{T: t, voters: make(map[string]*benchVoter)}
	for _, name := range voters {
		b.start(name, len(voters), 0)
	}
	b.pass(startWait)
	return b
}

// start starts or restarts a voter.
func (b *bench) start(name string, voters int, wrong time.Duration) *benchVoter {
	v := &benchVoter{start: b.now, wrong: wrong}
	v.voter = newVoter(newGroup(name, voters, false), Default, b.moment(v).wall, uint64(b.now), false)
	b.voters[name] = v
	return v
}

func (b *bench) moment(v *benchVoter) moment {
	return moment{b.now - v.start, time.Unix(1e9, 0).Add(b.now + v.wrong)}
}

func (b *bench) node(reaches ...string) *benchNode {
	id := identity.NodeID{Name: "n", UUID: identity.New()}
	b.nodes = append(b.nodes, &benchNode{newHolder(id, Default, MaxMargin), reaches})
	return b.nodes[len(b.nodes)-1]
}

func (b *bench) pass(d time.Duration) {
	for end := b.now + d; b.now < end; {
		b.now += benchStep
		for name, v := range b.voters {
			all := new(Others)
			for other := range b.voters {
				if other != name {
					all.Alive = append(all.Alive, other)
				}
			}
			v.look(b.moment(v), *cmp.Or(v.sees, all))
		}
		for _, n := range b.nodes {
			b.exchange(n)
		}
	}
}

// exchange delivers the requests that n has now, and their answers.
func (b *bench) exchange(n *benchNode) {
	n.tick(b.now)
	requests := n.requests
	n.requests = nil
	for _, r := range requests {
		for name, v := range b.voters {
			if r.Voter != "" && r.Voter != name || n.reaches != nil && !slices.Contains(n.reaches, name) {
				continue
			}
			v.handle(b.moment(v), &r)
			for _, l := range v.letters() {
				n.receive(b.now, &l.answer)
			}
		}
	}
}

// try is like [Client.Try]. It returns the last attempt.
func (b *bench) try(n *benchNode, name string) (t *term) {
	for range staleTries {
		for t = n.take(b.now, name, false); t.state == taking; {
			b.pass(benchStep)
		}
		if t.state == holding || t.refusal.Reason != Stale {
			break
		}
	}
	return t
}

// hold returns a term that must be granted.
func (b *bench) hold(n *benchNode, name string) *term {
	b.Helper()
	t := b.try(n, name)
	if t.state != holding {
		b.Fatalf("at %v: %v", b.now, &RefusalError{Name: name, Reason: t.refusal.Reason})
	}
	return t
}

// once runs a short term on a new node, and returns its fencing number.
func (b *bench) once(name string, reaches ...string) uint64 {
	b.Helper()
	n := b.node(reaches...)
	t := b.hold(n, name)
	n.release(b.now, t, "done")
	b.pass(time.Second)
	b.nodes = b.nodes[:len(b.nodes)-1]
	return t.fence
}

// refused checks that a new node does not get name.
func (b *bench) refused(name string, want Reason, reaches ...string) {
	b.Helper()
	if t := b.try(b.node(reaches...), name); t.state == holding || t.refusal.Reason != want {
		b.Fatalf("at %v: %s is granted: %v, after the attempt %+v; want the reason %d", b.now, name, t.state == holding, t.attempt, want)
	}
}

// ask sends one claim straight to a voter, from a new node that gives the name back for that reason.
func (b *bench) ask(voter string, fence uint64, why string) (against vote, ok bool) {
	v := b.voters[voter]
	r := request{Node: identity.NodeID{Name: "n", UUID: identity.New()}, Voter: voter, Lease: Default}
	send := func(claims []claim, drops []drop) answer {
		r.Seq++
		r.Claims = claims
		r.Drops = drops
		v.handle(b.moment(v), &r)
		return v.letters()[0].answer
	}
	r.Epoch = send(nil, nil).Epoch
	against, isRefused := send([]claim{{Name: "x", Fence: fence}}, nil).Refused[0]
	send(nil, []drop{{"x", fence, why}})
	return against, !isRefused
}
