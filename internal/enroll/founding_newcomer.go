package enroll

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/trust/secret"
)

// This file carries out what founding.go decides.

const (
	roundPause = 200 * time.Millisecond
	// waitNotice is how long a copy waits before it says for what, and before it says that this has changed.
	waitNotice = 2 * time.Second
	// refusalTimeout is how long a copy tries to join a cluster with which it seems unable to work. A server that stops
	// gives that impression for a moment.
	refusalTimeout = 4 * time.Second
)

// A Newcomer is a start of an equal copy that has no keys.
type Newcomer struct {
	StateDir string
	Secret   secret.Set
	Peers    PeerList
	// IsFurther says that the cluster exists already, so this copy must not found one.
	IsFurther bool
	// Self has its name and its host. Its ports API, Gossip and Route accept connections, or are zero.
	Self Server
	// Vet returns an error if it cannot work with the servers of a grant.
	Vet func(context.Context, Pin, *Grant) error
	Log *slog.Logger

	mu       sync.Mutex // Guards founding.
	founding founding
	refused  time.Time // Since when each try to join has been refused, or zero.
}

// Run founds the cluster together with the peers, or joins it, and returns the new state. It answers the peers at l,
// which it closes. If ctx ends first, the error says what it has waited for.
func (n *Newcomer) Run(ctx context.Context, l net.Listener) (state *State, hasFounded bool, err error) {
	n.founding = founding{self: statement{ID: rand.Text(), Name: n.Self.Name}, count: n.Peers.Count, isFurther: n.IsFurther}
	stop, err := serveKeyless(l, n.serve)
	if err != nil {
		return nil, false, err
	}
	defer stop()
	waitFor := "no peer has answered yet"
	noticed, noticedAt := "", time.Now()
	for ctx.Err() == nil {
		round := n.Peers.ask(ctx, n.Secret)
		if ctx.Err() != nil {
			break
		}
		n.mu.Lock()
		next := n.founding.decide(round)
		n.mu.Unlock()
		var grant *Grant
		if len(next.join) > 0 {
			grant, next = n.join(ctx, next.join)
		}
		switch {
		case next.err != nil:
			return nil, false, next.err
		case next.found || grant != nil:
			state, err = Create(n.StateDir, grant)
			return state, next.found, err
		case next.waitFor == "":
			continue
		}
		waitFor = next.waitFor
		if waitFor != noticed && time.Since(noticedAt) >= waitNotice {
			// Log: A copy without keys joins as soon as a peer has them. Only all copies together found a new cluster.
			n.Log.Warn("waiting for the peers", slog.String("reason", waitFor))
			noticed, noticedAt = waitFor, time.Now()
		}
		_ = sleep.For(ctx, roundPause) // The loop looks at ctx.
	}
	return nil, false, fmt.Errorf("%w: %s", context.Cause(ctx), waitFor)
}

func (n *Newcomer) statement() statement {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.founding.self
}

func (n *Newcomer) serve(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost || r.URL.Path != pathProof {
		errNotServing().Write(w)
		return
	}
	p, err := prove(r, n.Secret, n.statement())
	if problem, ok := errors.AsType[*webcore.Problem](err); ok {
		problem.Write(w)
		return
	}
	_ = json.NewEncoder(w).Encode(p) // It fails only if the client has left.
}

// join returns the grant of the first of servers that gives one, or else the step to take instead.
func (n *Newcomer) join(ctx context.Context, servers []sighting) (*Grant, step) {
	self := n.Self
	self.ID = n.statement().ID
	var refusal, delay error
	for _, s := range servers {
		grant, err := Client{Addr: s.addr, Pin: s.Pin}.showSecret(ctx, n.Secret, secretRequest{Kind: JoinServer, Copy: self})
		p, isProblem := errors.AsType[*webcore.Problem](err)
		isUnable := isProblem && p.Status >= http.StatusInternalServerError
		if isUnable || errors.Is(err, ErrUnreachable) {
			delay = cmp.Or(delay, err)
			continue
		}
		if err == nil && grant.Ledger == nil {
			err = fmt.Errorf("server %s: its answer lacks the keys", s.addr)
		}
		if err == nil {
			err = n.Vet(ctx, s.Pin, grant)
		}
		if err == nil {
			return grant, step{}
		}
		refusal = cmp.Or(refusal, err)
	}
	switch {
	case refusal == nil:
		n.refused = time.Time{}
	case n.refused.IsZero():
		n.refused = time.Now()
	case time.Since(n.refused) >= refusalTimeout && ctx.Err() == nil:
		return nil, step{err: refusal}
	}
	return nil, step{waitFor: cmp.Or(refusal, delay).Error()}
}
