package discovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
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

// A RegistrarConfig configures a [Registrar]. Only Bus is required.
type RegistrarConfig struct {
	// Name is shown to people. If empty, it is "registrar".
	Name string
	// Realm separates clusters that share a broker: 1 to 63 of a-z, 0-9 and hyphen. If empty, it is
	// "default".
	Realm string
	// Bus connects to the nodes. It stays open when the registrar closes.
	Bus Bus
	// Gossip connects to other registrars. If nil, there are none.
	Gossip *GossipConfig
	// Heartbeat is the interval of the nodes' heartbeats. It must be the same for the whole
	// cluster. If zero, it is 500 milliseconds. A node that misses three is probed.
	Heartbeat time.Duration
	// Oracle reports whether a subject has a subscriber, which is evidence that a silent node is still alive. If
	// nil, only the node's own answer counts.
	Oracle Oracle
	// Disconnects calls notify with the name of each connection that the broker saw end, until stop
	// is called. The name of a node's connection is "tandem:" and its uuid; such a node is probed
	// at once. If Disconnects is nil or returns an error, lost nodes are noticed by their missing
	// heartbeats. After an error, it is called again with growing pauses until it succeeds.
	Disconnects func(notify func(connection string)) (stop func(), err error)
	// Ring is this process's membership in the ring of all processes. Its members count as alive,
	// lost members are probed at once, and nodes are told how to join. It stays open when the
	// registrar closes. If nil, there is none.
	Ring *Ring
	// State keeps the addresses of other registrars, and which nodes are dead, over restarts. If
	// nil, nothing is kept: a seed leads to the other registrars, which know the dead nodes.
	State Store
	// Split returns why messages do not pass between this registrar's broker and the other brokers, or "" if they
	// do. A split makes the registrar degraded. If nil, messages are assumed to pass.
	Split func() string
	// Fresh says that the broker has just been started, so that no node can be using it yet. The registrar then
	// skips its warm-up, and reports unknown actors as not found from the start.
	Fresh bool
	// Logger gets all changes of the registry. If nil, nothing is logged.
	Logger *slog.Logger
}

// An Oracle knows the subscriptions of all connections to the brokers.
type Oracle interface {
	// Holds reports whether any connection subscribes to subject. If some servers have not answered, known is
	// false, and holds may be false even though there is a subscriber.
	Holds(ctx context.Context, subject string) (holds, known bool)
}

// withDefaults returns c with its defaults filled in, and the subjects of its realm. The error lists all invalid
// fields.
func (c RegistrarConfig) withDefaults() (RegistrarConfig, subjects, error) {
	if c.Name == "" {
		c.Name = "registrar"
	}
	if c.Heartbeat == 0 {
		c.Heartbeat = defaultHeartbeat
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	s, err := newSubjects(c.Realm)
	errs := []error{err, identity.CheckNewName(c.Name), checkHeartbeat(c.Heartbeat)}
	if c.Bus == nil {
		errs = append(errs, errors.New("no bus"))
	}
	return c, s, errors.Join(errs...)
}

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
	sawIncompatible    atomic.Bool            // a message in an unreadable version has been logged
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
			ID: r.id, Name: r.cfg.Name, Realm: r.subjects.Realm(), Release: release.Version, Peers: peers, Logger: r.cfg.Logger,
			Receive:    func(m *message) { r.enqueue(input{message: m, via: m.From}) },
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
	leaveDiffs, err := r.cfg.Bus.Subscribe(r.subjects.Diff(), queryQueue, r.receive)
	if err != nil {
		unsubscribe()
		return err
	}
	r.leaveQueries = sync.OnceFunc(func() { unsubscribe(); leaveDiffs() })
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

// receive decodes a message from the bus and queues it for the loop.
func (r *Registrar) receive(subject, reply string, data []byte) {
	if len(data) == 0 {
		return // The bus reports that a message with a reply subject had no subscriber.
	}
	m, err := decodeMessage(data)
	if err != nil {
		r.refuse(reply, err)
		return
	}
	r.enqueue(input{message: m, subject: subject, reply: reply})
}

// refuse counts a message that cannot be decoded. If its version is the problem, refuse tells the sender. reply is
// the message's reply subject, or empty, and err is the error of decodeMessage.
func (r *Registrar) refuse(reply string, err error) {
	r.malformed.Add(1)
	answer := incompatibleReply(err)
	if answer == nil {
		return
	}
	if !r.sawIncompatible.Swap(true) { // Only the first one is logged.
		// Log: Two processes have no version of the protocol in common. [Update](upgrades.md) the older one.
		r.cfg.Logger.Warn("message of another release refused", slog.String("error", err.Error()))
	}
	if reply != "" {
		_ = r.cfg.Bus.Publish(reply, "", answer.Encode()) // If it is lost, the next message gets the same answer.
	}
}

// enqueue queues an input for the loop without blocking. If the queue is full, it drops and counts the input.
func (r *Registrar) enqueue(in input) {
	select {
	case r.inputs <- in:
	default:
		r.dropped.Add(1)
	}
}

// loop is the goroutine that owns the core. It runs until the registrar is closed.
func (r *Registrar) loop() {
	ticker := time.NewTicker(r.cfg.Heartbeat / 5)
	defer ticker.Stop()
	// Tick at once, so that the roll call starts now and the core knows the state of the bus.
	r.step(input{tick: r.tickInfo()})
	for {
		select {
		case in := <-r.inputs:
			r.step(in)
		case in := <-r.submitted:
			r.step(in)
		case call := <-r.calls:
			call()
		case <-ticker.C:
			r.step(input{tick: r.tickInfo()})
		case <-r.done.Done():
			return
		}
	}
}

// tickInfo collects the state of the bus and the gossip for a tick of the core.
func (r *Registrar) tickInfo() *tickInfo {
	s := &tickInfo{answerLimit: payloadLimit(maxAnswer, r.cfg.Bus)}
	if err := r.cfg.Bus.Err(); err != nil {
		s.busError = err.Error()
	}
	if r.gossip == nil {
		return s
	}
	for _, m := range r.gossip.Registrars() {
		if m.ID != r.id {
			s.alive = append(s.alive, m)
		} else {
			s.addr = m.Addr
		}
	}
	s.health, s.alone = r.gossip.HealthScore(), len(s.alive) == 0 && r.gossip.HasSeeds()
	list := r.gossip.servers()
	s.gone = list.Gone
	if list.IsOpen {
		s.listed = list.Names
		r.gossip.followSeeds(list.Seeds)
	}
	return s
}

// step passes in to the core and performs the outputs. Events go first, so that watchers have them by the time a
// node receives an answer that depends on them.
func (r *Registrar) step(in input) {
	out := r.core.Step(time.Now(), in)
	for _, o := range out {
		if o.action == actEvent {
			r.recordEvent(o.event)
		}
	}
	for _, o := range out {
		switch o.action {
		case actPublish:
			r.publish(o)
		case actSend:
			if r.gossip != nil {
				r.gossip.Send(o.to, o.messages...)
			}
		case actBroadcast:
			if r.gossip != nil {
				r.gossip.Broadcast(o.to, o.messages[0])
			}
		// A probe waits for the network, so it runs outside the loop. The core limits how many run.
		case actProbe:
			r.wg.Go(func() {
				res := r.runProbe(r.done, o.probe)
				r.submit(input{probeResult: &res})
			})
		case actEvent: // Handled above.
		case actFinish:
			o.command.finish(o.result, o.err)
		}
	}
}

// submit passes a probe result or a command to the loop, and blocks until the loop takes it. It returns false if
// the registrar is closed.
func (r *Registrar) submit(in input) bool {
	select {
	case r.submitted <- in:
		return true
	case <-r.done.Done():
		return false
	}
}

// recordEvent passes an event to watchers and the log.
func (r *Registrar) recordEvent(e Event) {
	r.recordChange(e)
	if e.Type == eventNodeDraining {
		return
	}
	e = r.history.add(e)
	level := slog.LevelInfo
	// Entities come and go all the time, and their names have the keys of users. The loss of their node is its own event.
	if e.Actor != nil && actorname.IsEntity(e.Actor.Name) || actorname.IsEntity(e.Canceller) {
		level = slog.LevelDebug
	}
	// Events are frequent, so do not build attributes that would be discarded.
	if !r.cfg.Logger.Enabled(r.done, level) {
		return
	}
	attrs := []any{slog.Any("node", e.Node)}
	if e.Actor != nil {
		attrs = append(attrs, slog.String("actor", e.Actor.Name), slog.Any("uuid", e.Actor.UUID))
	}
	if e.Reason != "" {
		attrs = append(attrs, slog.String("reason", e.Reason))
	}
	if e.Canceller != "" {
		attrs = append(attrs, slog.String("canceller", e.Canceller))
	}
	// Log (info): A node or an actor came, went, or does not answer. `event` says which.
	r.cfg.Logger.Log(r.done, level, "registry changed", append(attrs, slog.String("event", string(e.Type)))...)
}

// publish sends messages over the bus, unless the bus is down and would block the loop. A lost message does no
// harm: the next heartbeat or the node's retry causes another.
func (r *Registrar) publish(o output) {
	if r.cfg.Bus.Err() != nil {
		return
	}
	for _, m := range o.messages {
		if err := r.cfg.Bus.Publish(o.to, o.reply, m.Encode()); err != nil {
			r.cfg.Logger.Debug("registry message not sent", slog.String("subject", o.to), slog.Any("error", err))
		}
	}
}

// onLoop runs f on the loop, where it may use the core, and waits for it. It does nothing once the registrar is
// closed.
func (r *Registrar) onLoop(f func()) {
	finished := make(chan struct{})
	select {
	case r.calls <- func() { f(); close(finished) }:
		<-finished
	case <-r.done.Done():
	}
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
