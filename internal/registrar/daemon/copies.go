package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/trust/serverlist"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// This file lets stateless copies find each other through their table in the database. copies_view.go has the rules.

const (
	// joinPoll is how often a copy that starts reads the table, and looks whether it may go on.
	joinPoll = 100 * time.Millisecond
	// slowJoin is the time after which it says what it waits for.
	slowJoin = 5 * time.Second
	// sweepCopiesEvery is how often the dispatcher removes stale rows.
	sweepCopiesEvery = 2 * time.Second
)

const hintUnreachable = "set --advertise or $TANDEM_ADVERTISE to an address at which the other copies reach this one, " +
	"or leave it out; and open the ports between the copies"

// A copyKeeper keeps the row of a stateless copy, and follows those of the others.
type copyKeeper struct {
	r     *registrar
	table *postgres.Store

	view       atomic.Pointer[copyView]
	admittedAt atomic.Pointer[time.Time]
	hasJoined  atomic.Bool
	refusal    atomic.Pointer[error] // Why it is never admitted.

	// These belong to the goroutine that renews the row.
	record copyRecord
	prober copyProber
	told   []enroll.Server // What the ledger has got.

	stop    context.CancelFunc // Nil until the start.
	running sync.WaitGroup
}

// newCopyKeeper returns nil unless r is a stateless copy.
func newCopyKeeper(r *registrar) *copyKeeper {
	if !r.cfg.IsStateless {
		return nil
	}
	k := &copyKeeper{r: r}
	k.view.Store(new(copyView))
	return k
}

// joinCopies returns when a stateless copy has met the others, or has waited for them long enough. The APIs must be
// running, so that the others can probe them.
func (r *registrar) joinCopies(ctx context.Context) error {
	k := r.copies
	if k == nil {
		return nil
	}
	k.start()
	defer time.AfterFunc(slowJoin, func() {
		// Log: A copy without state is not ready until it has read the table of copies, and has met those that run.
		r.cfg.Logger.Warn("waiting for the other copies", slog.Any("reason", k.checkJoined()))
	}).Stop()
	for k.checkJoined() != nil {
		if refusal := k.refusal.Load(); refusal != nil {
			return usererr.Errorf(usererr.Unreachable, hintUnreachable, "%w", *refusal)
		}
		select {
		case err := <-r.failed:
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(joinPoll):
		}
	}
	return nil
}

// start begins to renew the row.
func (k *copyKeeper) start() {
	r := k.r
	_, port, _ := net.SplitHostPort(r.listener.Addr().String()) // It is bound.
	gossip := r.discovery.GossipAddr()
	route, _, _ := strings.Cut(r.route(), " ")
	k.record = copyRecord{ID: r.discovery.Status().ID, API: net.JoinHostPort(r.cfg.Advertise, port), Gossip: gossip, Route: withMemberHost(gossip, route)}
	k.prober = copyProber{pin: r.cfg.Server.State.Pin(), finished: make(chan struct{}, 1), probes: make(map[identity.UUID]*copyProbe)}
	ctx, stop := context.WithCancel(context.Background())
	k.stop = stop
	k.running.Go(func() { k.keepRenewing(ctx) })
	k.running.Go(func() { k.keepSweeping(ctx) })
}

// close removes the row. If that fails, the others do it.
func (k *copyKeeper) close(ctx context.Context) error {
	k.stop()
	k.running.Wait()
	ctx, stop := context.WithTimeout(ctx, renewCopyEvery)
	defer stop()
	_ = k.table.RemoveCopy(ctx, k.r.cfg.Name, 0)
	return nil
}

// keepRenewing renews the row until ctx is done.
func (k *copyKeeper) keepRenewing(ctx context.Context) {
	defer k.prober.running.Wait()
	for {
		k.renew(ctx)
		pause := renewCopyEvery
		if !k.hasJoined.Load() {
			pause = joinPoll
		}
		select {
		case <-time.After(pause):
		case <-k.prober.finished: // A new copy waits for the result.
		case <-ctx.Done():
			return
		}
	}
}

// renew writes the row, reads those of the others, and acts on them.
func (k *copyKeeper) renew(ctx context.Context) {
	r := k.r
	k.updateRecord()
	data, _ := json.Marshal(k.record) // It cannot fail.
	rows, err := k.table.RenewCopy(ctx, r.cfg.Name, data)
	if err != nil { // The status of the store says why.
		k.view.Store(new(k.view.Load().unread()))
		return
	}
	alive := make(map[identity.UUID]bool)
	for _, m := range r.discovery.Status().Members {
		alive[m.ID] = true
	}
	view := k.view.Load().next(time.Now(), rows, alive)
	k.view.Store(&view)
	k.prober.follow(ctx, view.fresh)
	if servers := view.servers(); k.told == nil || !slices.Equal(servers, k.told) {
		if r.cfg.Server.SetCopies(servers) == nil { // The upkeep of the server reports a ledger that cannot be used.
			k.told = append([]enroll.Server{}, servers...)
		}
	}
	if k.isAdmitted() || k.refusal.Load() != nil {
		return
	}
	if isAdmitted, refusal := view.admission(k.record.ID); isAdmitted {
		k.admittedAt.Store(new(time.Now()))
	} else if refusal != nil {
		k.refusal.Store(&refusal)
	}
}

// updateRecord brings k.record up to date.
func (k *copyKeeper) updateRecord() {
	r, record := k.r, &k.record
	record.IsAdmitted = k.isAdmitted()
	record.Works = r.cfg.Fitness.Verdict().Works
	record.Probes = k.prober.results()
	for _, s := range r.cfg.Server.Recent().Servers {
		if s.Name == r.cfg.Name {
			record.Server = s
		}
	}
	if record.Server.Name != "" && record.Node == (identity.UUID{}) {
		r.discovery.Internal(door.Key{}).EachNode(func(node identity.NodeID, _ bool) {
			if node.Name == record.Server.Node() {
				record.Node = node.UUID
			}
		})
	}
}

// keepSweeping removes the stale rows while this copy is the dispatcher, until ctx is done (S6). After a failure,
// the next round tries again.
func (k *copyKeeper) keepSweeping(ctx context.Context) {
	for sleep.For(ctx, sweepCopiesEvery) == nil {
		if !k.r.history.Leads() {
			continue
		}
		for _, c := range k.view.Load().stale {
			if k.isSettled(ctx, c.Node) && k.table.RemoveCopy(ctx, c.name, staleAfter) == nil {
				// Log: A copy without state has ended without an orderly stop, and none of its runs is open any more.
				k.r.cfg.Logger.Info("copy is forgotten", slog.String("name", c.name))
			}
		}
	}
}

func (k *copyKeeper) isAdmitted() bool { return k.admittedAt.Load() != nil }

// list returns the list of servers. It does not block.
func (k *copyKeeper) list() serverlist.List { return k.view.Load().list(k.r.cfg.Name, k.isAdmitted()) }

// checkJoined returns what a copy that starts still waits for. Once it has returned nil, it always does.
func (k *copyKeeper) checkJoined() error {
	admittedAt := k.admittedAt.Load() // First, so that the view is at least the one that has admitted it.
	view := k.view.Load()
	switch {
	case k.hasJoined.Load():
		return nil
	case view.reads == 0:
		return errors.New("it has not yet read the table of copies in its database")
	case admittedAt == nil:
		return errors.New("no other copy has reached it yet")
	}
	if name := view.firstUnmet(k.r.linked(k.r.discovery.Status())); name != "" && time.Since(*admittedAt) < joinTimeout {
		return fmt.Errorf("it is not linked to the copy %s yet", name)
	}
	k.hasJoined.Store(true)
	return nil
}

// isSettled reports whether node, which may be zero, is known to have no open run.
func (k *copyKeeper) isSettled(ctx context.Context, node identity.UUID) bool {
	if node == (identity.UUID{}) {
		return true
	}
	isBusy, err := k.r.history.HasOpenRuns(ctx, node)
	return err == nil && !isBusy
}
