package journal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/hedge"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

// A Claim reserves a key for one run, so that a request that is repeated at another node starts no second run.
//
// The registrar that serves the queue decides claims. [Node.ClaimKey] asks all registrars, and each one passes that
// decision on, as a majority of one. Only those of release 0.4 vote by themselves, so that the node must count.
type Claim struct {
	Key     Hash          `cbor:"1,keyasint"` // Of the key and its owner.
	Request Hash          `cbor:"2,keyasint"` // Of the request, to notice that the key is used for another one.
	Run     identity.UUID `cbor:"3,keyasint"`
	Owner   string        `cbor:"7,keyasint,omitempty"` // Run.By of the run. Each owner has a share of the room for keys.

	// [Node.ClaimKey] sets the other fields.
	Attempt identity.UUID   `cbor:"4,keyasint,omitzero"`  // The id of the claim.
	Node    identity.NodeID `cbor:"5,keyasint,omitzero"`  // The node that has made it.
	Started bool            `cbor:"6,keyasint,omitempty"` // A registrar has a record of the run.
	// Keeps says that the run can begin only on Node, and only under this attempt. [Node.ClaimKey] clears it.
	Keeps bool `cbor:"8,keyasint,omitempty"`
}

// A Vote is the answer of a registrar to a [Claim].
type Vote struct {
	Attempt   identity.UUID `cbor:"1,keyasint"`
	Registrar identity.UUID `cbor:"2,keyasint"`
	Voters    int           `cbor:"3,keyasint"`           // How many registrars the cluster has.
	Holder    *Claim        `cbor:"4,keyasint,omitempty"` // The other claim, if the vote is against this one.

	// Refuses is the attempt that the registrar cannot store, and Why is the reason. Attempt is then zero, so nodes of
	// earlier releases ignore the vote. They would take it for one in favor.
	Refuses identity.UUID `cbor:"5,keyasint,omitzero"`
	Why     string        `cbor:"6,keyasint,omitempty"`
}

// Errors of [Node.ClaimKey] and [Node.FindRecord].
var (
	ErrNoMajority = errors.New("no majority of the registrars answers")
	ErrKeyRefused = errors.New("no majority of the registrars can store the key")
	ErrNoHistory  = errors.New("no registrar answers that keeps a history; those of earlier releases do not")
)

const (
	claimTimeout = 8 * time.Second        // Long enough to replace a connection to a frozen broker.
	claimRepeat  = 250 * time.Millisecond // How often a claim is sent while votes are missing.
	claimTries   = 5                      // Claims at the same time can split the votes, and then try again.
	claimJitter  = 100 * time.Millisecond // The longest pause before that.
	maxVotes     = 64                     // How many votes for one claim wait to be counted.
)

// A tally counts the votes for one claim. The zero value has none.
type tally struct {
	votes  map[identity.UUID]bool // By registrar; true is in favor.
	voters int                    // The largest number that a registrar has named.
	holder *Claim                 // Another claim of the key, preferably one whose run has started.
	why    string                 // Why a registrar has refused the claim.
}

// add counts v. It reports whether the claim now holds, and whether it no longer can.
func (t *tally) add(v Vote) (won, lost bool) {
	if t.votes == nil {
		t.votes = make(map[identity.UUID]bool)
	}
	t.votes[v.Registrar] = v.Holder == nil && v.Refuses == identity.UUID{}
	t.why = cmp.Or(clip(v.Why), t.why)
	t.voters = max(t.voters, v.Voters, len(t.votes))
	if v.Holder != nil && (t.holder == nil || v.Holder.Started) {
		t.holder = v.Holder
	}
	against := 0
	for _, inFavor := range t.votes {
		if !inFavor {
			against++
		}
	}
	majority := t.voters/2 + 1
	lost = t.holder != nil && t.holder.Started || t.voters-against < majority
	return !lost && len(t.votes)-against >= majority, lost
}

// ClaimKey claims c.Key for c.Run, and returns the claim that has the key. If that is for c.Run, the caller starts the
// run, or else calls [Node.ReleaseKey]. Otherwise the caller must not start it. The other run may not exist yet, and
// never will if its claim is released.
//
// After an error the key is not claimed. The error matches [ErrNoMajority], [ErrKeyRefused] or
// [ErrNoHistory], unless ctx is done.
func (n *Node) ClaimKey(ctx context.Context, c Claim) (holder Claim, err error) {
	ctx, stop := lag.WithTimeoutCause(ctx, claimTimeout, ErrNoMajority)
	defer stop()
	for try := 1; ; try++ {
		c.Attempt = identity.New()
		c.Node = n.id
		c.Started, c.Keeps = false, false
		other, err := n.vote(ctx, c)
		if other == nil && err == nil {
			return c, nil
		}
		if !errors.Is(err, ErrNoHistory) {
			n.ReleaseKey(c)
		}
		if err != nil {
			return Claim{}, fmt.Errorf("claim a key: %w", err)
		}
		if other.Started || try == claimTries || sleep.For(ctx, rand.N(claimJitter)) != nil {
			return *other, nil
		}
	}
}

// vote collects the votes for c. It returns nil if c holds, and otherwise the claim that is in its way.
func (n *Node) vote(ctx context.Context, c Claim) (other *Claim, err error) {
	votes, err := n.openBallot(c.Attempt)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoMajority, err)
	}
	defer n.closeBallot(c.Attempt)
	repeat := time.NewTicker(claimRepeat)
	defer repeat.Stop()
	send := func() { _ = n.send(&batch{Report: &Report{Claim: &c}}) } // If it fails, it is repeated.
	send()
	for t := new(tally); ; {
		select {
		case v := <-votes:
			if won, lost := t.add(v); won {
				return nil, nil
			} else if lost && t.holder == nil {
				return nil, fmt.Errorf("%w: %s", ErrKeyRefused, t.why)
			} else if lost {
				return t.holder, nil
			}
		case <-repeat.C:
			if t.holder != nil { // The deciding vote is that of a silent registrar.
				return t.holder, nil
			}
			if len(t.votes) == 0 && n.hasOnlyRunIndex(ctx) {
				return nil, ErrNoHistory
			}
			send()
		case <-ctx.Done():
			if t.why != "" {
				return nil, fmt.Errorf("%w; %s", context.Cause(ctx), t.why)
			}
			return nil, context.Cause(ctx)
		}
	}
}

// hasOnlyRunIndex reports whether a [RunIndex] answers, and no registrar that keeps a history is connected.
func (n *Node) hasOnlyRunIndex(ctx context.Context) bool {
	ctx, stop := lag.WithTimeout(ctx, answerTimeout)
	defer stop()
	nothing := must.Get(encoder.Marshal(RunQuery{}))
	if _, err := n.bus.Request(ctx, n.subjects.runs(), nothing); err != nil {
		return false
	}
	_, err := n.bus.Request(ctx, n.subjects.history()+hedge.ToAll, must.Get(encoder.Marshal(historyQuestion{})))
	return isUnserved(err)
}

// openBallot returns the channel on which the votes for an attempt arrive.
func (n *Node) openBallot(attempt identity.UUID) (<-chan Vote, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ballots == nil { // The subscription lasts until the bus closes.
		if _, err := n.bus.Subscribe(n.subjects.votes(n.id.UUID), "", n.receiveVote); err != nil {
			return nil, err
		}
		n.ballots = make(map[identity.UUID]chan Vote)
	}
	n.ballots[attempt] = make(chan Vote, maxVotes)
	return n.ballots[attempt], nil
}

func (n *Node) closeBallot(attempt identity.UUID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.ballots, attempt)
}

func (n *Node) receiveVote(_, _ string, data []byte) {
	var v Vote
	if decoder.Unmarshal(data, &v) != nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	select {
	case n.ballots[cmp.Or(v.Attempt, v.Refuses)] <- v:
	default: // The claim is decided, or will be sent again.
	}
}

// ReleaseKey frees the key of a claim that [Node.ClaimKey] has returned. The caller must be certain that the run has
// not begun, and never will. ReleaseKey does not wait: the node repeats it until a registrar has stored it.
func (n *Node) ReleaseKey(c Claim) {
	_ = n.send(&batch{Report: &Report{Released: []Claim{c}}}) // This one arrives before the node's next claim.
	n.outbox.Add(&letter{ID: c.Attempt, Size: 256, Value: &c})
}
