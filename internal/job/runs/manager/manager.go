package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/memlimit"
	"github.com/tandem-actors/tandem/internal/base/process"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/compat"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/notes"
	"github.com/tandem-actors/tandem/internal/job/runs/runlog"
	"github.com/tandem-actors/tandem/internal/job/runs/succession"
	"github.com/tandem-actors/tandem/journal"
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
	callers       compat.Callers
	limits        Limits
	log           *slog.Logger
	stopped       context.Context // Done after CancelAll.
	stop          context.CancelFunc
	working       sync.WaitGroup      // For the goroutine of each run, seeker and stand-in.
	copies        *semaphore.Weighted // Bytes of large messages on their way to readers.
	stopExchanges func()              // Ends the exchanges with the queue, and its notices.

	successor *succession.Successor // Nil if the node has no state directory.
	now       func() process.Instant
	left      context.Context // Done after Leave.

	logs     logFiles
	standIns *standIns
	declarer *declarer
	access   *accessProbes
	actors   actorCatalog
	leases   *leaseTable
	outbox   *outbox
	taker    *taker

	mu        sync.Mutex // Guards what follows, and what changes in each run.
	all       map[identity.UUID]*run
	ended     []*run                 // The runs of all that are over, oldest first.
	attempts  map[identity.UUID]*run // The attempts of runs with retries, by their logID.
	retried   []*run                 // Those whose runs have waited again, oldest first. They are not in all.
	stopCause error                  // That of CancelAll.
	args      int                    // Bytes of the arguments of runs whose work has not ended.
	store     store
	applied   map[identity.UUID]time.Time // When each kept cancel has last arrived.
	readers   int                         // The number of readers of all runs.
}

// A run is what a Manager holds of one run.
type run struct {
	id          identity.UUID
	logID       identity.UUID           // See [runs.LogID].
	ctx         context.Context         // Of the work.
	stop        context.CancelCauseFunc // Cancels it.
	begun       chan struct{}           // Closed when the actor has taken the work.
	done        chan struct{}           // Closed when the work has ended.
	err         error                   // Why the work did not begin. It may be read after done is closed.
	inbox       chan delivery           // Input for the work.
	inputClosed chan struct{}           // Closed when the work takes no more input.
	isFunction  bool                    // The endpoint was called. Only the goroutine of the work uses this.

	state      state           // Only step changes it.
	assignment *assignment     // Nil unless the run is from the queue.
	pool       enforcer        // Nil unless its actor is a pool of this node.
	guard      guard           // Nil unless a shim enforces its deadlines.
	timeout    process.Instant // That of guard.
	isReplaced bool            // Its first cancel was that of a newer run of its group.
	isCanceled bool            // A person or a program has canceled it.
	wave       identity.UUID   // Of the cancel that has ended it.

	decided      chan struct{} // Closed when the dispatcher has the end, or the run is returned; nil without a retry left.
	undecided    *runs.End     // The end of the attempt until then.
	isRetried    bool          // That end was not final.
	noRetry      bool          // See [journal.RunRecord], also for retryIn.
	retryIn      time.Duration
	hadInput     atomic.Bool
	refusesInput bool // See errInputWithRetry.

	private bool               // Arguments, result and output stay out of the history.
	record  *journal.RunRecord // What all of its records have in common; nil after the last one.
	first   *journal.RunRecord // Gets its first record, if announce will need that.

	writing     sync.Mutex // Keeps the frames in order, and guards what follows. It is locked before the manager's lock.
	log         *runlog.Writer
	written     uint64   // The number of the last frame.
	printed     *printed // Nil until a function prints. It is set with both locks.
	hasReturned bool     // The work has returned, so what it prints is dropped.

	argSize    int           // What the run adds to Manager.args.
	unattended time.Duration // See Spec.Unattended.
	client     attendance
	runs.End   // What clients are told. Its Result is in output.
	output     *output
	progress   *journal.Progress // What readers get. It follows Run.Progress.
	hadResult  bool              // The work returned a result, which the store may have dropped since.
	fitsRecord bool              // Its last record has all of its result and output.
	isRead     bool              // A reader has got its result and output, or it has neither.
	changed    chan struct{}     // Closed at the next frame, or at the end; nil if no reader waits.
	timer      *time.Timer       // Forgets the run after its end.
}

// An Option changes a new Manager.
type Option func(*Manager)

// WithLogs makes a Manager write all output to dir, too. dir may be nil.
func WithLogs(dir *runlog.Dir) Option { return func(m *Manager) { m.logs.dir = dir } }

// WithNotes makes a Manager note its runs in the directory of s, and settle those of its predecessors. s may be nil. The
// caller calls [Manager.CloseNotes] last.
func WithNotes(s *succession.Successor) Option { return func(m *Manager) { m.successor = s } }

// WithPools makes a Manager follow the settings of the pools on its node. find returns nil for other actors.
func WithPools(find func(actor identity.UUID) *pool.Pool) Option {
	return func(m *Manager) { m.actors.pool = find }
}

// WithSpawning makes a Manager ignore the offers for a name while is returns true. Without its pool, a run would get
// neither its defaults nor its lease. The dispatcher repeats its offers.
func WithSpawning(is func(name string) bool) Option {
	return func(m *Manager) { m.actors.isSpawning = is }
}

// New offers the service for runs on n. The caller calls Stop before it closes n, and Wait afterwards.
func New(n *cluster.Node, limits Limits, log *slog.Logger, options ...Option) (*Manager, error) {
	limits = limits.withDefaults(memlimit.Get())
	m := &Manager{node: n, limits: limits, log: log, copies: semaphore.NewWeighted(limits.copies()), all: make(map[identity.UUID]*run), store: store{each: limits.Output, total: limits.Memory}}
	m.actors.pool = func(identity.UUID) *pool.Pool { return nil }
	m.stopped, m.stop = context.WithCancel(context.Background())
	m.dispatcher = queue.ClientOf(n.Journal())
	m.callers.Bus, m.callers.Realm = m.dispatcher.Bus, m.dispatcher.Realm
	m.applied = make(map[identity.UUID]time.Time)
	m.attempts = make(map[identity.UUID]*run)
	m.actors.enforcer, m.now = m.actors.findEnforcer, process.Now
	for _, change := range options {
		change(m)
	}
	m.createParts()
	if err := m.serve(); err != nil {
		return nil, errors.Join(err, m.outbox.notes.Close(notes.Settled))
	}
	return m, nil
}

// createParts creates the parts of m that depend on its options.
func (m *Manager) createParts() {
	n, limits := m.node, m.limits
	m.leases = &leaseTable{
		node: n.ID().Node, dispatcher: m.dispatcher, now: m.now, changed: make(chan struct{}, 1),
		mu: &m.mu, byRun: make(map[identity.UUID]*lease),
	}
	m.outbox = &outbox{
		node: n, dispatcher: m.dispatcher, leases: m.leases, maxSize: max(minNotes, limits.Memory/4), changed: make(chan struct{}, 1),
		mu: &m.mu, ends: make(map[identity.UUID]*unstored),
		isHeld:   func(id identity.UUID) bool { return m.taker.holds(id) },
		argBytes: func() int { return m.args },
	}
	if m.successor != nil {
		m.outbox.notes = m.successor.CreateNotes(n.ID().Node)
	}
	m.standIns = &standIns{node: n, bus: m.dispatcher.Bus, working: &m.working, deadlines: make(map[queue.Selection]time.Time)}
	m.declarer = newDeclarer(n, m.dispatcher)
	m.access = &accessProbes{node: n, dispatcher: m.dispatcher, stopped: m.stopped}
	m.taker = &taker{
		host: m, node: n, dispatcher: m.dispatcher, actors: &m.actors, leases: m.leases, outbox: m.outbox, now: m.now,
		maxArgs: min(limits.Memory, cmp.Or(limits.OwnerArgs, limits.Memory)), working: &m.working, wake: make(chan struct{}, 1),
		mu: &m.mu, seekers: make(map[seekKey]*seeker), lacks: make(map[seekKey]queue.Want),
		unbegun: make(map[identity.UUID]int), held: make(map[identity.UUID]bool), busy: make(map[*pool.Pool]int),
	}
}

// serve offers the endpoints of m, and starts its goroutines.
func (m *Manager) serve() error {
	n := m.node
	exchanging, stop := context.WithCancel(context.Background())
	m.left, m.stopExchanges = exchanging, stop
	err := n.Offer(runs.Service, runs.StartRun.Serve(m.start), runs.AttachRun.Serve(m.attach), runs.SendToRun.Serve(m.send), runs.CancelRun.Serve(m.cancel),
		runs.QueueRun.Serve(m.submit), runs.HasLog.Serve(m.logs.has), runs.CancelBatch.Serve(m.cancelBatch), runs.PeekRun.Serve(m.peek),
		runs.StartOnce.Serve(m.startOnce), runs.HasRun.Serve(m.hasRun),
		runs.AttachLog.Serve(m.attachLog), runs.PeekLog.Serve(m.peekLog), job.WatchOutput.Serve(m.watchOutput))
	if err != nil {
		return err
	}
	q := m.dispatcher
	unsubscribe, err := q.Bus.Subscribe(queue.NoticeSubject(q.Realm, n.ID().Node.UUID), "", m.receiveNotice)
	if err != nil {
		return err
	}
	m.stopExchanges = sync.OnceFunc(func() { stop(); unsubscribe() })
	m.working.Go(func() { m.taker.exchangeAll(exchanging) })
	m.working.Go(func() { m.declarer.run(m.stopped) })
	m.working.Go(func() { m.leases.renewAll(exchanging) })
	m.working.Go(func() { m.outbox.watchEnds(exchanging) })
	if m.successor != nil {
		m.working.Go(func() { m.successor.Run(exchanging, q, n.ID().Node) })
	}
	n.Journal().KeepRuns(m)
	return nil
}

// start starts a run, and returns when its actor has taken the work or has refused it. If the caller leaves first, it
// cancels the run. The state is unknown if the registrars have not confirmed a run of a batch.
func (m *Manager) start(ctx context.Context, s runs.StartRequest) (journal.Run, error) {
	if err := m.callers.Check(ctx, caller(ctx).Node); err != nil {
		return journal.Run{}, err
	}
	r, err := m.admit(ctx, caller(ctx).Name, &s, nil)
	if err != nil {
		return journal.Run{}, err
	}
	select {
	case <-r.begun:
	case <-r.done:
		err = r.err
	case <-ctx.Done():
	}
	isListed := true
	if err == nil && ctx.Err() == nil {
		isListed = m.announce(ctx, r)
	}
	if ctx.Err() != nil { // The caller will not learn of the run. That includes the time that announce has taken.
		err = context.Cause(ctx)
		r.stop(err)
		select {
		case <-r.done:
		case <-time.After(abandonWait):
		}
	}
	run := m.tell(r)
	if !isListed {
		run.State = journal.RunUnknown
	}
	return run, err
}

// startOnce is start for a run with a key. This node claims that itself, so no crash of the client leaves a key without
// a run.
func (m *Manager) startOnce(ctx context.Context, s runs.StartRequest) (runs.Started, error) {
	return runs.Client{Node: m.node}.WithKey(m.node.As(ctx, caller(ctx).Name, s.ID), m.node.ID().Node, &s.Spec, func() (journal.Run, bool, error) {
		run, err := m.start(ctx, s)
		has, _ := m.hasRun(ctx, run.ID) // It never fails.
		return run, has || err == nil, err
	})
}

// hasRun serves [runs.HasRun]. Unlike find, it also counts a run that its actor may still refuse.
func (m *Manager) hasRun(_ context.Context, id identity.UUID) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return cmp.Or(m.all[id], m.attempts[id]) != nil, nil
}

// abandonWait is how long a start that has been given up waits for the end of its work.
const abandonWait = time.Second

// admit adds a run if there is room, and starts its goroutine. The work acts in the name by, under the id of the run, and
// does not end with ctx. t is nil unless the run was taken from the queue of the registrars.
func (m *Manager) admit(ctx context.Context, by string, s *runs.StartRequest, t *assignment) (*run, error) {
	size := s.Spec.Size()
	if err := runs.CheckSpec(&s.Spec); err != nil {
		return nil, err
	}
	if t == nil && s.Spec.NeedsQueue() {
		return nil, fmt.Errorf("%w: only a queued run can have a priority, a group or a limit, or retries, times, unique or after", cluster.ErrMisuse)
	}
	limiter := m.actors.enforcer(s.Actor.UUID)
	if err := checkLimits(limiter, s, t); err != nil {
		return nil, err
	}
	isLent := t != nil && t.seeker.isLent() // A drain waits for a job that waits for the run.
	leaving := m.isLeaving() && !isLent
	private := t != nil && t.isPrivate || m.actors.isPrivate(s.Actor)
	m.mu.Lock()
	defer m.mu.Unlock()
	switch earlier := m.all[s.ID]; {
	case leaving || m.stopped.Err() != nil:
		return nil, cluster.ErrDraining
	case earlier == nil:
		if err := m.checkRoom(size); err != nil {
			return nil, err
		}
	case t != nil && earlier.state == over: // The store was restored from a backup, and the run is queued again.
		m.forget(earlier)
	default:
		return nil, fmt.Errorf("%w: run %v exists already", cluster.ErrMisuse, s.ID)
	}
	if err := m.checkOwner(by, size); err != nil {
		return nil, err
	}
	r := &run{
		state: starting, argSize: size, pool: limiter,
		begun: make(chan struct{}), done: make(chan struct{}), inbox: make(chan delivery), inputClosed: make(chan struct{}),
		unattended: s.Spec.Unattended, output: m.store.open(), private: private, first: new(journal.RunRecord), assignment: t,
	}
	m.describe(r, s, by)
	m.prepareAttempt(r, &s.Spec)
	r.ctx, r.stop = context.WithCancelCause(m.node.As(detached(ctx), by, s.ID))
	m.all[s.ID] = r
	m.args += size
	m.enforce(r, &s.Spec)
	release := r.limit(&s.Spec)
	m.outbox.addBegin(r)
	tracker := m.track(r)
	awaitsWork := r.mustBeAlone() || t != nil && r.pool != nil
	m.working.Go(func() {
		defer close(r.done)
		defer release()
		if t != nil {
			defer useWorker(r, by)()
		}
		end, isRefused, err := m.work(r.ctx, r, m.node.Portal(s.Actor), &s.Spec)
		if awaitsWork {
			err = m.awaitGone(r, err)
		}
		m.untrack(r, tracker)
		r.closePrinted()
		m.finish(r, end, isRefused, m.unguard(r, &s.Spec, err))
	})
	return r, nil
}

// isLeaving reports whether the node drains or closes. m.mu is not held.
func (m *Manager) isLeaving() bool { return errors.Is(m.node.Err(), cluster.ErrClosed) }

// checkRoom returns an error if the node's limits allow no further run with an argument of that size. m.mu is held.
func (m *Manager) checkRoom(size int) error {
	switch open := len(m.all) - len(m.ended); {
	case open >= m.limits.Runs:
		return fmt.Errorf("%w: this node has %d runs, which is its limit (limits.max_runs)", cluster.ErrBusy, open)
	case !m.outbox.hasRoom():
		return fmt.Errorf("%w: this node keeps too many ends that no registrar has stored yet (limits.run_memory)", cluster.ErrBusy)
	case m.args+size > m.limits.Memory:
		return fmt.Errorf("%w: the arguments of this node's runs would have more than %d bytes (limits.run_memory)", cluster.ErrBusy, m.limits.Memory)
	}
	return nil
}

// checkOwner returns an error if the caller by may not start another run with an argument of that size. m.mu is held.
func (m *Manager) checkOwner(by string, size int) error {
	if m.limits.OwnerRuns == 0 && m.limits.OwnerArgs == 0 {
		return nil
	}
	owner := job.Owner(by)
	open, bytes := m.usageOf(owner)
	switch size += bytes; {
	case m.limits.OwnerRuns > 0 && open >= m.limits.OwnerRuns:
		return fmt.Errorf("%w: %s has %d runs on this node, which is the limit for one owner (limits.owner_runs)", cluster.ErrBusy, owner, open)
	case m.limits.OwnerArgs > 0 && size > m.limits.OwnerArgs:
		return fmt.Errorf("%w: the arguments of the runs of %s on this node would have more than %d bytes (limits.owner_memory)", cluster.ErrBusy, owner, m.limits.OwnerArgs)
	}
	return nil
}

// roomFor returns how many more runs of owner the limits of this node allow. m.mu is held.
func (m *Manager) roomFor(owner string) int {
	if !m.outbox.hasRoom() {
		return 0
	}
	room := m.limits.Runs - len(m.all) + len(m.ended)
	if m.limits.OwnerRuns > 0 {
		open, _ := m.usageOf(owner)
		room = min(room, m.limits.OwnerRuns-open)
	}
	return room
}

// usageOf returns how many runs of owner have not ended, and the size of their arguments. m.mu is held.
func (m *Manager) usageOf(owner string) (open, bytes int) {
	for _, r := range m.all {
		if r.state != over && journal.IsOwnedBy(r.Run.By, owner) {
			open, bytes = open+1, bytes+r.argSize
		}
	}
	return open, bytes
}

// caller returns the actor that has called the endpoint that runs in ctx.
func caller(ctx context.Context) identity.ActorID {
	state, _ := cluster.Current(ctx)
	return state.Peer
}

// begin marks r as running, because the actor has taken the work. Later calls do nothing.
func (m *Manager) begin(r *run) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !r.step(workBegun) {
		return
	}
	r.Run.State, r.Run.Begun = journal.RunRunning, time.Now().UTC()
	if r.Run.Since.IsZero() { // It was not queued.
		r.Run.Since = r.Run.Begun
	}
	m.node.Journal().Add(new(r.Run.Event()))
	m.reportBegin(r)
	m.resetUnattended(r)
	r.wakeReaders()
	close(r.begun)
}

// step applies e to r, and reports whether its state has changed. The manager's lock is held.
func (r *run) step(e event) bool {
	to := transitions[r.state][e]
	if to == unchanged {
		return false
	}
	if r.state == assigned {
		r.assignment.leave()
	}
	r.state = to
	return true
}

// canceledByNode returns a cancel cause that names this node as the canceller.
func (m *Manager) canceledByNode(why error) error {
	return &cluster.Canceled{Canceller: m.node.ID(), Cause: why, Wave: identity.New()}
}

// find returns the run or the attempt with that id. A start counts only when the work has begun, because the actor may
// still refuse it.
func (m *Manager) find(id identity.UUID) (*run, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r := cmp.Or(m.all[id], m.attempts[id]); r != nil && r.state != starting {
		return r, nil
	}
	return nil, &runs.UnknownError{ID: id.String()}
}

// findArriving is find, but also waits for a run that the queue of the registrars has just given to this node.
func (m *Manager) findArriving(ctx context.Context, id identity.UUID) (*run, error) {
	if r, err := m.find(id); err == nil {
		return r, nil
	}
	m.taker.awaitRequest(ctx)
	return m.find(id)
}

// snapshot returns what clients are told of r now. m.mu must not be held.
func (m *Manager) snapshot(r *run) journal.Run {
	m.mu.Lock()
	defer m.mu.Unlock()
	return r.Run
}
