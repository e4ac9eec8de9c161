package manager

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/notes"
	"github.com/tandem-actors/tandem/internal/job/runs/runlog"
	"github.com/tandem-actors/tandem/internal/job/runs/succession"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/process/memlimit"
)

// keepEnded is how long a run is kept after its end.
//
// Limit (runs): Time for which a node keeps an ended run: {}. The node forgets it; its log file and its record in the
// history remain.
const keepEnded = time.Hour

// A Manager holds the runs of a node. It is safe for concurrent use.
type Manager struct {
	node          *cluster.Node
	dispatcher    *queue.Client
	limits        Limits
	log           *slog.Logger
	stopped       context.Context // Done after CancelAll.
	stop          context.CancelFunc
	working       sync.WaitGroup      // For the goroutine of each run and reserver.
	copies        *semaphore.Weighted // Bytes of large messages on their way to readers.
	stopExchanges func()              // Ends the exchanges with the queue, and its notices.
	newResults    chan struct{}       // Signals that a run has an unsaved result.
	noting        sync.Mutex          // Keeps an older list of results from replacing a newer one in the notes. Lock it before mu.

	warnedOfEntity atomic.Pointer[time.Time] // When the log has last said that an entity is not available.

	successor *succession.Successor // Nil if the node has no state directory.
	transfers lag.Meter             // Of the records that it sends.
	now       func() process.Instant
	left      context.Context // Done after Leave.
	taking    context.Context // Done when the node takes no more runs from the queue.
	endTaking context.CancelFunc

	// The parts, which the package comment describes.
	logs     logFiles
	declarer *declarer
	access   *accessProbes
	actors   actorCatalog
	leases   *leaseTable
	outbox   *outbox
	consumer *consumer
	tails    *tailSaver

	mu        sync.Mutex // Guards what follows, and what changes in each run.
	all       map[identity.UUID]*run
	ended     []*run                 // The runs of all that are over, oldest first.
	attempts  map[identity.UUID]*run // The attempts of runs with retries, by their logID.
	retried   []*run                 // Those whose runs have waited again, oldest first. They are not in all.
	stopCause error                  // That of CancelAll.
	stopBegan time.Time              // When Drain or CancelAll was first called.
	argBytes  int                    // Bytes of the arguments of runs whose work has not ended.
	heldBytes int                    // Of the contents of unstored.
	outputs   outputCache
	readers   int // The number of readers of all runs.

	unstored    []*run          // The runs whose large contents the history lacks, oldest first.
	lostResults []identity.UUID // The runs whose results the stop has lost.
}

// An Option changes a new Manager.
type Option func(*Manager)

// WithLogs makes a Manager write all output to dir, too. dir may be nil.
func WithLogs(dir *runlog.Dir) Option { return func(m *Manager) { m.logs.dir = dir } }

// WithNotes makes a Manager note its runs in the directory of s, and settle those of its predecessors. s may be nil.
// The caller calls [Manager.CloseNotes] last.
func WithNotes(s *succession.Successor) Option { return func(m *Manager) { m.successor = s } }

// WithPools makes a Manager follow the settings of the pools on its node. find returns nil for other actors.
func WithPools(find func(actor identity.UUID) *pool.Pool) Option {
	return func(m *Manager) { m.actors.pool = find }
}

// WithSpawning makes a Manager ignore queued runs for an actor while is reports that its pool is still starting. A run
// that began then would get neither the pool's defaults nor a lease. The dispatcher offers the runs again.
func WithSpawning(is func(name string) bool) Option {
	return func(m *Manager) { m.actors.isSpawning = is }
}

// WithVirtualTime makes a Manager count leases by package time, which a synctest bubble replaces.
func WithVirtualTime() Option {
	return func(m *Manager) { m.now = func() process.Instant { return process.Instant(time.Now().UnixNano()) } }
}

// New offers the service for runs on n. The caller calls Stop before it closes n, and Wait afterwards.
func New(n *cluster.Node, limits Limits, log *slog.Logger, options ...Option) (*Manager, error) {
	limits = limits.withDefaults(memlimit.Get())
	// copies limits the bytes of large messages that are on their way to readers.
	m := &Manager{node: n, limits: limits, log: log, copies: semaphore.NewWeighted(limits.copies()), all: make(map[identity.UUID]*run), outputs: outputCache{each: limits.Output, total: limits.Memory}}
	// Unless an option says otherwise, no actor is a local pool.
	m.actors.pool = func(identity.UUID) *pool.Pool { return nil }
	m.stopped, m.stop = context.WithCancel(context.Background())
	m.taking, m.endTaking = context.WithCancel(m.stopped)
	m.actors.node = n
	m.dispatcher = queue.ClientOf(n.Internal(door.Key{}).Journal())
	// attempts finds each attempt of a run with retries by the id of its log.
	m.attempts = make(map[identity.UUID]*run)
	// These are fields so that tests can replace them.
	m.actors.enforcer, m.now = m.actors.findEnforcer, process.Now
	for _, change := range options {
		change(m)
	}
	m.createParts()
	if err := m.serve(); err != nil {
		// No run began, so Settled removes the file in which runs are noted for crash recovery.
		return nil, errors.Join(err, m.outbox.notes.Close(notes.Settled))
	}
	return m, nil
}

// createParts creates the parts of m that depend on its options. The parts that change together with the state of a run
// share m.mu.
func (m *Manager) createParts() {
	n, limits := m.node, m.limits
	// A run with a lease is killed unless the registrars keep confirming this node.
	m.leases = &leaseTable{
		node: n.ID().Node, dispatcher: m.dispatcher, now: m.now, changed: make(chan struct{}, 1),
		mu: &m.mu, byRun: make(map[identity.UUID]*lease),
	}
	// The outbox keeps the ends of runs until the registrars have stored them. They may take a quarter of the memory
	// limit, but at least minNotes bytes.
	m.outbox = &outbox{
		node: n.ID().Node, dispatcher: m.dispatcher, leases: m.leases, maxSize: max(minNotes, limits.Memory/4), changed: make(chan struct{}, 1),
		mu: &m.mu, large: make(map[identity.UUID]*journal.RunRecord),
	}
	// Only a node with a state directory has m.successor. It notes the runs on disk, so that the next start can report
	// them after a crash.
	if m.successor != nil {
		m.outbox.notes = m.successor.CreateNotes(n.ID().Node)
	}
	// declarer tells the queue which pools this node has. access finds out whether clients can reach the cluster, so that
	// runs are not canceled for lack of a reader while no reader can connect.
	m.tails = &tailSaver{m: m, wake: make(chan struct{}, 1), byRun: make(map[*run]*savedTail)}
	m.newResults = make(chan struct{}, 1)
	m.declarer = newDeclarer(n, m.dispatcher)
	m.access = &accessProbes{node: n, dispatcher: m.dispatcher, stopped: m.stopped}
	// The consumer takes runs from the queue. One with more than maxArgs bytes of arguments can never start here.
	// OwnerArgs limits these bytes for each owner, unless it is zero.
	m.consumer = &consumer{
		host: m, node: n, dispatcher: m.dispatcher, actors: &m.actors, leases: m.leases, outbox: m.outbox, now: m.now,
		maxArgs: min(limits.Memory, cmp.Or(limits.OwnerArgs, limits.Memory)), working: &m.working, wake: make(chan struct{}, 1),
		mu: &m.mu, reservers: make(map[offerKey]*reserver), declined: make(map[offerKey]queue.Want),
		changed: make(map[identity.UUID]int), expected: make(map[identity.UUID]int), held: make(map[identity.UUID]bool), busy: make(map[*pool.Pool]int),
		position: newPositionKeeper(m.outbox.notes), prefetch: &prefetcher{m: m},
	}
}

// serve offers the endpoints of m, and starts its goroutines.
func (m *Manager) serve() error {
	n := m.node
	// This context outlasts m.stopped, because a stopping node must still deliver ends and keep contact with the
	// registrars. It ends when the node leaves the queue, which other methods see through m.left.
	exchanging, stop := context.WithCancel(context.Background())
	m.left, m.stopExchanges = exchanging, stop
	err := n.Internal(door.Key{}).Offer(runs.Service, runs.StartRun.Serve(m.start), runs.AttachRun.Serve(m.attach), runs.SendToRun.Serve(m.send), runs.CancelRun.Serve(m.cancel),
		runs.QueueRun.Serve(m.submit), runs.HasLog.Serve(m.logs.has), runs.CancelBatch.Serve(m.cancelBatch),
		runs.HasRun.Serve(m.hasRun), runs.PeekLog.Serve(m.peek), job.WatchOutput.Serve(m.watchOutput))
	if err != nil {
		return err
	}
	q := m.dispatcher
	unsubscribe, err := q.Bus.Subscribe(queue.NoticeSubject(q.Realm, n.ID().Node.UUID), "", m.receiveNotice)
	if err != nil {
		return err
	}
	// From here on, stopping must also end the subscription.
	m.stopExchanges = sync.OnceFunc(func() { stop(); unsubscribe() })
	// A stopping node keeps waiting while a large transfer makes progress.
	sending := lag.Watch(exchanging, m.transfers.Moved)
	// These goroutines fetch runs from the queue, tell it which pools this node has, renew the registrars' time-limited
	// permission to run jobs, and see to it that the ends of runs get stored.
	m.working.Go(func() { m.consumer.exchangeAll(sending) })
	m.working.Go(func() { m.declarer.run(m.stopped) })
	m.working.Go(func() { m.leases.renewAll(exchanging) })
	m.working.Go(func() { m.outbox.sendLarge(sending) })
	m.working.Go(func() { m.storeLater(m.stopped) })
	m.working.Go(func() { m.tails.saveAll(exchanging) })
	m.working.Go(func() { m.consumer.position.saveAll(exchanging, m.log) })
	// With a state directory, report what became of the runs of earlier instances of this node.
	if m.successor != nil {
		m.working.Go(func() { m.successor.Run(exchanging, q, n.ID().Node) })
	}
	// From now on, the registrars can ask m for its runs.
	n.Internal(door.Key{}).Journal().KeepRuns(m)
	return nil
}

// hasRun serves [runs.HasRun]. Unlike find, it also counts a run that its actor may still refuse.
func (m *Manager) hasRun(_ context.Context, id identity.UUID) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return cmp.Or(m.all[id], m.attempts[id]) != nil, nil
}

// caller returns the actor that has called the endpoint that runs in ctx.
func caller(ctx context.Context) identity.ActorID {
	state, _ := cluster.Current(ctx)
	return state.Peer
}

// canceledByNode returns a cancel cause that names this node as the canceller.
func (m *Manager) canceledByNode(why error) error {
	return &cluster.Canceled{Canceller: m.node.ID(), Cause: why, Wave: identity.New()}
}

// find returns the run with that id. A run whose client still waits for the actor to accept it counts as
// unknown, because the actor may refuse it.
func (m *Manager) find(id identity.UUID) (*run, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r := m.all[id]; r != nil && r.state != starting {
		return r, nil
	}
	return nil, &runs.UnknownError{ID: id.String()}
}

// findArriving returns the run with that id. A client may learn of an assignment before this node does,
// so for an unknown id it first waits for the dispatcher's pending answer.
func (m *Manager) findArriving(ctx context.Context, id identity.UUID) (*run, error) {
	if r, err := m.find(id); err == nil {
		return r, nil
	}
	m.consumer.awaitReturn(ctx, id)
	m.consumer.awaitRequest(ctx)
	return m.find(id)
}

// findStarting is like findArriving, but also returns a run that its actor may still refuse.
func (m *Manager) findStarting(ctx context.Context, id identity.UUID) (*run, error) {
	m.mu.Lock()
	r := m.all[id]
	m.mu.Unlock()
	if r != nil {
		return r, nil
	}
	return m.findArriving(ctx, id)
}

// snapshot returns what clients are told of r now. m.mu must not be held.
func (m *Manager) snapshot(r *run) journal.Run {
	m.mu.Lock()
	defer m.mu.Unlock()
	return r.Run
}
