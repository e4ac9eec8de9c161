package discovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// Bounds of a registrar.
const (
	maxInputs = 4096                   // messages that wait for its loop; more are dropped, and later heads show what is missing
	maxProbes = 64                     // probes at a time; others wait for the next round
	pullEvery = 500 * time.Millisecond // between two requests for a snapshot of one run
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
	// Oracle reports whether anybody subscribes to a subject. That is evidence that a node lives
	// which does not answer. If nil, only the node's own answer counts.
	Oracle Oracle
	// Disconnects calls notify with the name of each connection that the broker saw end, until stop
	// is called. The name of a node's connection is "tandem:" and its uuid; such a node is probed
	// at once. If Disconnects is nil or returns an error, lost nodes are noticed by their missing
	// heartbeats.
	Disconnects func(notify func(connection string)) (stop func(), err error)
	// Ring is this process's membership in the ring of all processes. Its members count as alive,
	// lost members are probed at once, and nodes are told how to join. It stays open when the
	// registrar closes. If nil, there is none.
	Ring *Ring
	// State keeps the addresses of other registrars, and which nodes are dead, over restarts. If
	// nil, nothing is kept: a seed leads to the other registrars, which know the dead nodes.
	State Store
	// Split returns why messages do not pass between this registrar's broker and those of others, or
	// nothing. Then the registrar is degraded. If nil, they always pass.
	Split func() string
	// Fresh says that the broker was started just now, so no node can use it yet. The registrar
	// then denies unknown actors from the start.
	Fresh bool
	// Logger gets all changes of the registry. If nil, nothing is logged.
	Logger *slog.Logger
}

// An Oracle knows the subscriptions of all connections to the brokers.
type Oracle interface {
	// Holds reports whether any connection subscribes to subject. If not all servers have answered,
	// known is false, and holds may be false though somebody subscribes.
	Holds(ctx context.Context, subject string) (holds, known bool)
}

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

const defaultHeartbeat = 500 * time.Millisecond

func checkHeartbeat(d time.Duration) error {
	if d < 10*time.Millisecond {
		return fmt.Errorf("heartbeat of %v is below 10ms", d)
	}
	return nil
}

// A Registrar keeps a copy of what all nodes registered, answers questions, and evicts dead nodes.
// All methods may be called at the same time.
//
// One goroutine owns the core. All others send it inputs and questions. It carries out what the
// core returns.
type Registrar struct {
	cfg      RegistrarConfig
	id       identity.UUID // of this start
	subjects subjects
	line     line
	started  time.Time

	core    *core // of the loop
	inputs  chan input
	answers chan input  // verdicts and commands; unbuffered: their senders wait for the loop or its end
	asks    chan func() // unbuffered, likewise
	history history
	gossip  *gossip // nil: alone

	dropped, malformed atomic.Uint64
	met                atomic.Bool // there was a message in a version that this release does not read
	advisories         string      // see Status
	saved              string      // the state as it was last saved; used by keep, then by Close
	stateErr           atomic.Pointer[string]
	unsubscribe        []func()
	leaveQueries       func()          // one of unsubscribe; may be called twice
	done               context.Context // Of the loop and its probes; Close ends it.
	stop               context.CancelCauseFunc
	wg                 sync.WaitGroup
	closeOnce          sync.Once
	closeErr           error
}

// NewRegistrar starts a registrar. ctx only limits the start. It looks for other registrars in the
// background.
func NewRegistrar(ctx context.Context, cfg RegistrarConfig) (*Registrar, error) {
	cfg, s, err := cfg.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("start registrar: %w", err)
	}
	r := &Registrar{
		cfg:      cfg,
		id:       identity.New(),
		subjects: s,
		line:     line{Bus: cfg.Bus, subjects: s},
		started:  time.Now().UTC(),
		inputs:   make(chan input, maxInputs),
		answers:  make(chan input),
		asks:     make(chan func()),
	}
	r.core = newCore(time.Now(), r.id, cfg.Name, s, cfg.Heartbeat)
	if cfg.Fresh {
		r.core.warm = time.Time{}
	}
	peers, err := r.recall()
	if err != nil {
		return nil, fmt.Errorf("start registrar %q: %w", cfg.Name, err)
	}
	r.done, r.stop = context.WithCancelCause(context.Background())
	if err := r.start(ctx, peers); err != nil {
		_ = r.Close(ctx) // Stop what has started so far.
		return nil, fmt.Errorf("start registrar %q: %w", cfg.Name, err)
	}
	r.wg.Go(r.loop)
	if cfg.State != nil {
		r.wg.Go(r.keep)
	}
	return r, nil
}

func (r *Registrar) start(ctx context.Context, peers []string) (err error) {
	if r.cfg.Gossip != nil {
		if r.gossip, err = newGossip(r.done, *r.cfg.Gossip, peers, r); err != nil {
			return err
		}
	}
	for _, s := range []struct{ subject, queue string }{
		{r.subjects.log("*"), ""},
		{r.subjects.evidence(), ""},
		{r.subjects.inbox(r.id, "*"), ""},
	} {
		unsubscribe, err := r.cfg.Bus.Subscribe(s.subject, s.queue, r.receive)
		if err != nil {
			return err
		}
		r.unsubscribe = append(r.unsubscribe, unsubscribe)
	}
	unsubscribe, err := r.cfg.Bus.Subscribe(r.subjects.query(), queryQueue, r.receive)
	if err != nil {
		return err
	}
	r.leaveQueries = sync.OnceFunc(unsubscribe)
	r.unsubscribe = append(r.unsubscribe, r.leaveQueries)
	r.hearDisconnects()
	if err := r.serveRing(); err != nil {
		return err
	}
	return r.cfg.Bus.Flush(ctx)
}

// receive takes a message from the bus.
func (r *Registrar) receive(subject, reply string, data []byte) {
	if len(data) == 0 {
		return // It says that nobody subscribed for a message that wanted an answer.
	}
	m, err := decode(data)
	if err != nil {
		r.refuse(reply, err)
		return
	}
	r.enqueue(input{message: m, subject: subject, reply: reply})
}

// refuse counts a message that cannot be read. If it is in another version, its sender is told.
func (r *Registrar) refuse(reply string, err error) {
	r.malformed.Add(1)
	answer := foreign(err)
	if answer == nil {
		return
	}
	if !r.met.Swap(true) { // Only the first one is logged.
		r.cfg.Logger.Warn("message of another release refused", slog.String("error", err.Error()))
	}
	if reply != "" {
		_ = r.cfg.Bus.Publish(reply, "", answer.encode()) // If it is lost, the next message gets the same answer.
	}
}

func (r *Registrar) enqueue(in input) {
	select {
	case r.inputs <- in:
	default:
		r.dropped.Add(1)
	}
}

func (r *Registrar) loop() {
	ticker := time.NewTicker(r.cfg.Heartbeat / 5)
	defer ticker.Stop()
	r.step(input{tick: r.look()})
	for {
		select {
		case in := <-r.inputs:
			r.step(in)
		case in := <-r.answers:
			r.step(in)
		case ask := <-r.asks:
			ask()
		case <-ticker.C:
			r.step(input{tick: r.look()})
		case <-r.done.Done():
			return
		}
	}
}

// look returns what the core must know about its surroundings.
func (r *Registrar) look() *surroundings {
	s := &surroundings{room: fitting(maxAnswer, r.cfg.Bus)}
	if err := r.cfg.Bus.Err(); err != nil {
		s.bus = err.Error()
	}
	if r.gossip == nil {
		return s
	}
	for _, m := range r.gossip.registrars() {
		if m.ID != r.id {
			s.alive = append(s.alive, m)
		} else {
			s.addr = m.Addr
		}
	}
	s.health, s.alone = r.gossip.list.GetHealthScore(), len(s.alive) == 0 && len(r.gossip.sought) > 0
	return s
}

// step passes in to the core and carries out what it returns. Watchers are told first: when
// somebody gets an answer, the list already contains the events that led to it.
func (r *Registrar) step(in input) {
	out := r.core.Step(time.Now(), in)
	for _, o := range out {
		if o.act == actEvent {
			r.tell(o.event)
		}
	}
	for _, o := range out {
		switch o.act {
		case actPublish:
			r.publish(o)
		case actSend:
			if r.gossip != nil {
				r.gossip.send(o.to, o.messages...)
			}
		case actBroadcast:
			if r.gossip != nil {
				r.gossip.broadcast(o.to, o.messages[0])
			}
		case actProbe:
			r.wg.Go(func() {
				v := r.examine(r.done, o.probe)
				r.answer(input{verdict: &v})
			})
		case actEvent: // Told above.
		case actFinish:
			o.command.finish(o.result, o.err)
		}
	}
}

// answer passes a verdict or a command to the loop. It returns false if the registrar is closed.
func (r *Registrar) answer(in input) bool {
	select {
	case r.answers <- in:
		return true
	case <-r.done.Done():
		return false
	}
}

// tell passes an event to watchers and the log.
func (r *Registrar) tell(e Event) {
	e = r.history.add(e)
	if !r.cfg.Logger.Enabled(r.done, slog.LevelInfo) {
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
	r.cfg.Logger.Info("registry changed", append(attrs, slog.String("event", string(e.Type)))...)
}

// publish sends messages over the bus, unless the bus is known to be down and would block the loop.
// What is not sent is repaired by the next heartbeat, or when the node asks again.
func (r *Registrar) publish(o output) {
	if r.cfg.Bus.Err() != nil {
		return
	}
	for _, m := range o.messages {
		if err := r.cfg.Bus.Publish(o.to, o.reply, m.encode()); err != nil {
			r.cfg.Logger.Debug("registry message not sent", slog.String("subject", o.to), slog.Any("error", err))
		}
	}
}

// ask runs question on the loop. It does nothing once the registrar is closed.
func (r *Registrar) ask(question func()) {
	answered := make(chan struct{})
	select {
	case r.asks <- func() { question(); close(answered) }:
		<-answered
	case <-r.done.Done():
	}
}

// List returns the actors that q selects, sorted by name, node and uuid. It returns none once the
// registrar is closed. The actors of one node are those of one moment; other nodes may be listed a
// moment later.
func (r *Registrar) List(q Query) []Record {
	records := []Record{}
	var runs []identity.UUID
	r.ask(func() {
		if q.Name != "" {
			records = append(records, r.core.ofName(q)...)
			return
		}
		runs = r.core.runsFor(q)
	})
	for len(runs) > 0 && r.done.Err() == nil {
		var some []Record
		r.ask(func() { some, runs = r.core.listSome(q, runs) })
		records = append(records, some...)
	}
	slices.SortFunc(records, func(a, b Record) int { return compareActors(a.Actor, b.Actor) })
	return records
}

// Nodes returns all runs of nodes, sorted by name and uuid, including those that are suspect or
// were evicted lately.
func (r *Registrar) Nodes() []NodeRecord {
	records := []NodeRecord{}
	r.ask(func() { records = r.core.nodes() })
	slices.SortFunc(records, func(a, b NodeRecord) int { return compareNodes(a.Node, b.Node) })
	return records
}

// Watch returns a watcher of what happens from now on. If you call List after Watch, you miss
// nothing, but may see an event for a change that the list contains already.
func (r *Registrar) Watch() *Watcher { return r.history.watch() }

// Ready returns nil if the registrar has heard all nodes that are connected. It needs 600
// milliseconds for that after its start and after its bus was down. Nodes that are still looking for
// a broker may come later, so it denies actors only after 2 seconds. It is not ready either while it drains, or while it is alone because the
// other registrars use different keys.
func (r *Registrar) Ready() error {
	if err := r.cfg.Bus.Err(); err != nil {
		return fmt.Errorf("registrar is not ready: %w", err)
	}
	if r.gossip != nil && r.gossip.isStranger() && len(r.gossip.members()) < 2 {
		return errors.New("registrar is not ready: the other registrars use other keys or none, so it would be a cluster of its own")
	}
	err := fault.ErrClosed
	r.ask(func() {
		switch {
		case r.core.draining:
			err = errors.New("it is draining")
		case time.Now().Before(r.core.warm):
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
	return r.gossip.addr()
}

// Close stops the registrar, tells the other registrars, and waits until everything has ended. That
// takes a few seconds at most, if others do not answer. If ctx is done earlier, Close returns an
// error and the rest ends by itself. If ctx is done already, others are not told. Nodes and other
// registrars carry on. Close may be called twice.
func (r *Registrar) Close(ctx context.Context) error {
	r.closeOnce.Do(func() {
		for _, unsubscribe := range r.unsubscribe {
			unsubscribe()
		}
		r.stop(fault.ErrClosed)
		r.wg.Wait()
		if r.cfg.State != nil && (r.gossip != nil || r.cfg.Gossip == nil) { // Otherwise it never started, and knows nobody.
			r.save(r.core.newestObits(savedObits), r.core.living())
		}
		if r.gossip != nil {
			r.closeErr = r.gossip.leave(ctx)
		}
		r.history.close()
	})
	return r.closeErr
}
