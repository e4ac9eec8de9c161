package discovery

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/protocol/directory"
	"github.com/tandem-actors/tandem/internal/trust/serverlist"
)

// Limits of a registrar.
const (
	// maxInputs limits the messages that wait for the loop. Further ones are dropped, and later heads reveal what
	// is missing.
	maxInputs = 4096
	// maxProbes limits concurrent probes. Further ones wait for a later tick.
	maxProbes = 64
	// maxCongestedProbes is that limit while silence is probably a sign of load (rule 24).
	maxCongestedProbes = 4
	// pullEvery is the shortest time between two requests for a snapshot of one instance.
	pullEvery = 500 * time.Millisecond
	// pullsPerPause is the number of incomplete replicas for which that time grows by pullEvery.
	pullsPerPause = 16
)

// A Registrar keeps a copy of what all nodes have registered, answers lookups, and evicts dead nodes. It is safe
// for concurrent use.
//
// A single goroutine, the loop, owns the registry. Other goroutines send it inputs and functions to run.
type Registrar struct {
	cfg       RegistrarConfig
	id        identity.UUID // new for each start
	subjects  subjects
	requester requester
	started   time.Time

	core      *core       // owned by the loop
	inputs    chan input  // messages; dropped when the channel is full
	submitted chan input  // probe results and commands; unbuffered, so none is dropped
	calls     chan func() // functions to run on the loop; unbuffered
	history   history
	changes   directory.Log // for the watches of nodes
	gossip    *gossipGroup  // nil if gossip is not configured

	dropped, malformed atomic.Uint64
	refusals           refusals
	advisories         atomic.Pointer[string] // see Status.Advisories
	retrying           sync.WaitGroup         // runs retryDisconnects
	retried            chan struct{}          // closed when retryDisconnects returns; nil if that never ran
	saved              string                 // the state as last saved; used by saveLoop, then by Close
	stateErr           atomic.Pointer[error]  // why the last save failed, or nil
	unsubscribe        []func()
	leaveQueries       func()          // also in unsubscribe; may be called twice
	stopDirectory      func()          // may be called twice
	done               context.Context // canceled by Close; ends the loop and probes
	stop               context.CancelCauseFunc
	wg                 sync.WaitGroup
	closeOnce          sync.Once
	closeErr           error
}

// NewRegistrar starts a registrar, which looks for other registrars in the background. ctx limits only the start.
func NewRegistrar(ctx context.Context, cfg RegistrarConfig) (*Registrar, error) {
	cfg, s, err := cfg.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("start registrar: %w", err)
	}
	r := &Registrar{
		cfg:       cfg,
		id:        identity.New(),
		subjects:  s,
		requester: requester{Bus: cfg.Bus, Subjects: s},
		started:   time.Now(),
		inputs:    make(chan input, maxInputs),
		submitted: make(chan input),
		calls:     make(chan func()),

		stopDirectory: func() {},
	}
	r.core = newCore(time.Now(), r.id, cfg.Name, s, cfg.Heartbeat)
	if cfg.Fresh {
		r.core.warmAt = time.Time{}
	}
	peers, err := r.loadState()
	if err != nil {
		return nil, fmt.Errorf("start registrar %q: %w", cfg.Name, err)
	}
	r.done, r.stop = context.WithCancelCause(context.Background())
	if err := r.start(ctx, peers); err != nil {
		_ = r.Close(ctx) // Stop what has started so far.
		return nil, fmt.Errorf("start registrar %q: %w", cfg.Name, err)
	}
	r.wg.Go(r.loop)
	if cfg.Disconnects != nil && !r.hasAdvisories() {
		r.retried = make(chan struct{})
		r.retrying.Go(r.retryDisconnects)
	}
	if cfg.State != nil {
		r.wg.Go(r.saveLoop)
	}
	return r, nil
}

// start joins the gossip and subscribes to the registrar's subjects. peers are the saved addresses of other
// registrars.
func (r *Registrar) start(ctx context.Context, peers []string) (err error) {
	if stop, isOn := r.watchDisconnects(); isOn {
		r.core.hasAdvisories = true
		r.unsubscribe = append(r.unsubscribe, stop)
	}
	if r.cfg.Gossip != nil {
		r.gossip, err = joinGossip(r.done, *r.cfg.Gossip, gossipHost{
			ID: r.id, Name: r.cfg.Name, Realm: r.subjects.Realm(), Peers: peers, Logger: r.cfg.Logger,
			Receive:    func(m *message) { r.enqueue(input{message: m, via: m.From}) },
			Refuse:     func(b release.Build, process string) { r.recordRefusal(b, process, identity.UUID{}) },
			State:      r.gossipState,
			Servers:    serverlist.In(ctx),
			TakesTurns: r.hasAdvisories,
		})
		if err != nil {
			return err
		}
	}
	// Every registrar must get these messages, so they have no queue group.
	for _, s := range []struct{ subject, queue string }{
		{r.subjects.Log("*"), ""},
		{r.subjects.Evidence(), ""},
		{r.subjects.Inbox(r.id, "*"), ""},
	} {
		unsubscribe, err := r.cfg.Bus.Subscribe(s.subject, s.queue, r.receive)
		if err != nil {
			return err
		}
		r.unsubscribe = append(r.unsubscribe, unsubscribe)
	}
	// Each query goes to one registrar. Drain ends these subscriptions before the others.
	unsubscribe, err := r.cfg.Bus.Subscribe(r.subjects.Query(), queryQueue, r.receive)
	if err != nil {
		return err
	}
	r.leaveQueries = sync.OnceFunc(unsubscribe)
	r.unsubscribe = append(r.unsubscribe, r.leaveQueries)
	if err := errors.Join(r.serveRing(), r.serveDirectory()); err != nil {
		return err
	}
	return r.cfg.Bus.Flush(ctx)
}

// gossipState returns the message for a state exchange. It has no heads once the registrar is closed.
func (r *Registrar) gossipState() *message {
	m := &message{Kind: kindState, Has: r.hasAdvisories()}
	r.onLoop(func() { m = r.core.state(time.Now()) })
	return m
}

// Watch returns a watcher of what happens from now on. If you call List after Watch, you miss
// nothing, but may see an event for a change that the list contains already.
func (r *Registrar) Watch() *Watcher { return r.history.watch() }

// Ready returns nil once the registrar has heard all connected nodes. That takes 600 milliseconds after its start
// and after an outage of its bus. Nodes that are still looking for a broker may arrive later, so the registrar
// reports actors as not found only after 2 seconds. Ready also returns an error while the registrar drains, and
// while it is alone because the other registrars use different keys.
func (r *Registrar) Ready() error {
	if err := r.cfg.Bus.Err(); err != nil {
		return fmt.Errorf("registrar is not ready: %w", err)
	}
	// Such a registrar never learns of the others, so it would evict nodes without their votes.
	if r.gossip != nil && r.gossip.HasWrongKeys() {
		return errors.New("registrar is not ready: the other registrars use other keys or none, so it would be a cluster of its own")
	}
	err := fault.ErrClosed // This stays if the loop has ended, because onLoop then does nothing.
	r.onLoop(func() {
		switch {
		case r.core.draining:
			err = errors.New("it is draining")
		case time.Now().Before(r.core.warmAt):
			err = errors.New("it may not have heard all nodes yet")
		default:
			err = nil
		}
	})
	if err != nil {
		return fmt.Errorf("registrar is not ready: %w", err)
	}
	return nil
}

// GossipAddr returns the address at which other registrars reach this one. It is empty if gossip is
// not configured.
func (r *Registrar) GossipAddr() string {
	if r.gossip == nil {
		return ""
	}
	return r.gossip.Addr()
}

// Close stops the registrar, tells the other registrars, and waits for its goroutines. That takes a few seconds
// at most, even if the others do not answer. If ctx is done earlier, Close returns an error and the shutdown
// finishes in the background. If ctx is already done, the others are not told. Nodes and other registrars keep
// running. Close may be called twice.
func (r *Registrar) Close(ctx context.Context) error {
	r.closeOnce.Do(func() {
		for _, unsubscribe := range r.unsubscribe {
			unsubscribe()
		}
		r.stop(fault.ErrClosed)
		r.stopDirectory()
		// Once the loop has ended, this goroutine may read the core.
		r.wg.Wait()
		// If the gossip failed to start, saving would erase the addresses of the other registrars.
		if r.cfg.State != nil && (r.gossip != nil || r.cfg.Gossip == nil) {
			r.save(r.core.newestTombstones(maxSavedTombstones), r.core.living())
		}
		if r.gossip != nil {
			r.closeErr = r.gossip.Leave(ctx)
		}
		r.history.close()
		// This is last, because an attempt cannot be interrupted and may take seconds.
		if r.retried != nil {
			r.closeErr = errors.Join(r.closeErr, r.awaitRetries(ctx))
		}
	})
	return r.closeErr
}

// awaitRetries waits for the goroutine that repeats the request for advisories.
func (r *Registrar) awaitRetries(ctx context.Context) error {
	select {
	case <-r.retried:
	case <-ctx.Done():
	}
	select { // If both have ended, nothing has failed.
	case <-r.retried:
		r.retrying.Wait()
		return nil
	default:
		return fmt.Errorf("close registrar: wait for the request for advisories: %w", ctx.Err())
	}
}
