package runs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/memlimit"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs/runlog"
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
	limits        Limits
	log           *slog.Logger
	logs          *runlog.Dir // nil if the node has no directory for logs.
	pool          func(actor identity.UUID) *pool.Pool
	declared      declared
	stopped       context.Context // Done after Stop.
	stop          context.CancelFunc
	working       sync.WaitGroup      // For the goroutine of each run, seeker and stand-in.
	copies        *semaphore.Weighted // Bytes of large messages on their way to readers.
	poolsChanged  chan struct{}
	stopExchanges func()     // Ends the exchanges with the queue, and its notices.
	loading       sync.Mutex // Held while a whole file of a log is in memory for a reader.

	mu        sync.Mutex // Guards what follows, and what changes in each run.
	all       map[identity.UUID]*run
	ended     []*run // The runs of all that are over, oldest first.
	args      int    // Bytes of the arguments of runs whose work has not ended.
	store     store
	taker     *taker
	pools     map[string]queue.Pool         // By name; see Declare.
	standIns  map[queue.Selection]time.Time // Until when each waits for a cancel.
	applied   map[identity.UUID]time.Time   // When each kept cancel has last arrived.
	caughtUp  time.Time                     // When catchUp last asked for them, and got an answer.
	readers   int                           // The number of readers of all runs.
	noReaders chan struct{}                 // nil until Stop; then it gets a token when the last reader leaves.
}

// A run is the state of one run in its Manager.
type run struct {
	id          identity.UUID
	ctx         context.Context         // Of the work.
	stop        context.CancelCauseFunc // Cancels it.
	begun       chan struct{}           // Closed when the actor has taken the work.
	done        chan struct{}           // Closed when the work has ended.
	err         error                   // Why the work did not begin. It may be read after done is closed.
	inbox       chan delivery           // Input for the work.
	inputClosed chan struct{}           // Closed when the work takes no more input.
	isFunction  bool                    // The endpoint was called. Only the goroutine of the work uses this.

	taken *assignment // Nil unless the run is from the queue of the registrars. It is queued until it has begun.

	hasLeft bool // The node has returned it to the queue.

	private bool               // Arguments, result and output stay out of the history.
	record  *journal.RunRecord // What all of its records have in common; nil after the last one.
	first   *journal.RunRecord // Gets its first record, if announce will need that.
	log     *runlog.Writer     // Only the goroutine of the work uses it, and written.
	written uint64             // The number of frames so far.

	argSize    int           // What the run adds to Manager.args.
	unattended time.Duration // See Spec.Unattended.
	End                      // Its Run has no state until the work has begun. Its Result is in output.
	output     *output
	hadResult  bool          // The work returned a result, which the store may have dropped since.
	fitsRecord bool          // Its last record has all of its result and output.
	isRead     bool          // A reader has got its result and output, or it has neither.
	changed    chan struct{} // Closed at the next frame, or at the end; nil if no reader waits.
	timer      *time.Timer   // Cancels the run while it has no reader; forgets it after its end.
}

// An Option changes a new Manager.
type Option func(*Manager)

// WithLogs makes a Manager write all output to dir, too. dir may be nil.
func WithLogs(dir *runlog.Dir) Option { return func(m *Manager) { m.logs = dir } }

// WithPools makes a Manager follow the settings of the pools on its node. find returns nil for other actors.
func WithPools(find func(actor identity.UUID) *pool.Pool) Option {
	return func(m *Manager) { m.pool = find }
}

// NewManager offers the service for runs on n. The caller calls Stop before it closes n, and Wait afterwards.
func NewManager(n *cluster.Node, limits Limits, log *slog.Logger, options ...Option) (*Manager, error) {
	limits = limits.withDefaults(memlimit.Get())
	m := &Manager{node: n, limits: limits, log: log, copies: semaphore.NewWeighted(limits.copies()), all: make(map[identity.UUID]*run), store: store{each: limits.Output, total: limits.Memory}}
	m.pool = func(identity.UUID) *pool.Pool { return nil }
	m.stopped, m.stop = context.WithCancel(context.Background())
	m.taker = newTaker()
	m.pools = make(map[string]queue.Pool)
	m.standIns = make(map[queue.Selection]time.Time)
	m.poolsChanged = make(chan struct{}, 1)
	m.applied = make(map[identity.UUID]time.Time)
	for _, change := range options {
		change(m)
	}
	err := n.Offer(service, startRun.Serve(m.start), attachRun.Serve(m.attach), sendToRun.Serve(m.send), cancelRun.Serve(m.cancel),
		queueRun.Serve(m.submit), hasLog.Serve(m.hasLog), cancelBatch.Serve(m.cancelBatch), peekRun.Serve(m.peek))
	if err != nil {
		return nil, err
	}
	q := queue.ClientOf(n.Journal())
	unsubscribe, err := q.Bus.Subscribe(queue.NoticeSubject(q.Realm, n.ID().Node.UUID), "", m.receiveNotice)
	if err != nil {
		return nil, err
	}
	exchanging, stop := context.WithCancel(context.Background())
	m.stopExchanges = sync.OnceFunc(func() { stop(); unsubscribe() })
	m.working.Go(func() { m.exchangeAll(exchanging) })
	m.working.Go(m.declareAll)
	n.Journal().KeepRuns(m)
	return m, nil
}

// start starts a run, and returns when its actor has taken the work or has refused it.
func (m *Manager) start(ctx context.Context, s start) (journal.Run, error) {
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
	run := m.state(r)
	if !isListed {
		run.State = journal.RunUnknown
	}
	return run, err
}

// abandonWait is how long a start that has been given up waits for the end of its work.
const abandonWait = time.Second

// admit adds a run if there is room, and starts its goroutine. The work acts in the name by, under the id of the run, and
// does not end with ctx. t is nil unless the run was taken from the queue of the registrars.
func (m *Manager) admit(ctx context.Context, by string, s *start, t *assignment) (*run, error) {
	size := s.Spec.Size()
	if err := checkSpec(&s.Spec); err != nil {
		return nil, err
	}
	if t == nil && s.Spec.NeedsQueue() {
		return nil, fmt.Errorf("%w: only a queued run can have a priority, a group or a limit", cluster.ErrMisuse)
	}
	isLent := t != nil && t.seeker.isLent() // A drain waits for a job that waits for the run.
	leaving := m.isLeaving() && !isLent
	private := t != nil && t.isPrivate || m.isPrivate(s.Actor)
	m.mu.Lock()
	defer m.mu.Unlock()
	switch running := len(m.all) - len(m.ended); {
	case leaving || m.stopped.Err() != nil:
		return nil, cluster.ErrDraining
	case m.all[s.ID] != nil && t != nil && m.all[s.ID].Run.IsOver(): // A run from a backup has been released.
		m.forget(m.all[s.ID])
	case m.all[s.ID] != nil:
		return nil, fmt.Errorf("%w: run %v exists already", cluster.ErrMisuse, s.ID)
	case running >= m.limits.Runs:
		return nil, fmt.Errorf("%w: this node has %d runs, which is its limit (limits.max_runs)", cluster.ErrBusy, running)
	case m.args+size > m.limits.Memory:
		return nil, fmt.Errorf("%w: the arguments of this node's runs would have more than %d bytes (limits.run_memory)", cluster.ErrBusy, m.limits.Memory)
	}
	if err := m.checkOwner(by, size); err != nil {
		return nil, err
	}
	r := &run{
		argSize: size,
		begun:   make(chan struct{}), done: make(chan struct{}), inbox: make(chan delivery), inputClosed: make(chan struct{}),
		unattended: s.Spec.Unattended, output: m.store.open(), private: private, first: new(journal.RunRecord), taken: t,
	}
	m.describe(r, s, by)
	if t != nil {
		r.Run.State, r.Run.Stored = journal.RunQueued, true
		r.Run.Since = t.queued.UTC()
		r.Run.Moves = t.moves + queue.NodeMoves
	}
	ctx, release := limit(m.node.As(detached(ctx), by, s.ID), &s.Spec)
	r.ctx, r.stop = context.WithCancelCause(ctx)
	m.all[s.ID] = r
	m.args += size
	m.working.Go(func() {
		defer close(r.done)
		defer release()
		if t != nil {
			defer useWorker(r, by)()
		}
		end, isRefused, err := m.work(r.ctx, r, m.node.Portal(s.Actor), &s.Spec)
		if s.Spec.Group != "" {
			m.awaitGone(r, err)
		}
		m.finish(r, end, isRefused, err)
	})
	return r, nil
}

// isLeaving reports whether the node drains or closes. m.mu is not held.
func (m *Manager) isLeaving() bool { return errors.Is(m.node.Err(), cluster.ErrClosed) }

// isPrivate reports whether actor is a pool of this node that keeps arguments, results and output out of the history.
func (m *Manager) isPrivate(actor identity.ActorID) bool {
	p := m.pool(actor.UUID)
	return p != nil && !p.KeepsHistory()
}

// checkOwner returns an error if the caller by may not start another run with an argument of that size. m.mu is held.
func (m *Manager) checkOwner(by string, size int) error {
	if m.limits.OwnerRuns == 0 && m.limits.OwnerArgs == 0 {
		return nil
	}
	owner := job.Owner(by)
	running, bytes := m.usageOf(owner)
	switch size += bytes; {
	case m.limits.OwnerRuns > 0 && running >= m.limits.OwnerRuns:
		return fmt.Errorf("%w: %s has %d runs on this node, which is the limit for one owner (limits.owner_runs)", cluster.ErrBusy, owner, running)
	case m.limits.OwnerArgs > 0 && size > m.limits.OwnerArgs:
		return fmt.Errorf("%w: the arguments of the runs of %s on this node would have more than %d bytes (limits.owner_memory)", cluster.ErrBusy, owner, m.limits.OwnerArgs)
	}
	return nil
}

// usageOf returns how many runs of owner have not ended, and the size of their arguments. m.mu is held.
func (m *Manager) usageOf(owner string) (running, bytes int) {
	for _, r := range m.all {
		// A run that has not begun has no state, which IsOver takes for an end.
		if (r.Run.State == "" || !r.Run.IsOver()) && journal.IsOwnedBy(r.Run.By, owner) {
			running, bytes = running+1, bytes+r.argSize
		}
	}
	return running, bytes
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
	if r.Run.State != "" && !r.isOnItsWay() || m.all[r.Run.ID] != r { // The timer of a function may fire after a refusal.
		return
	}
	if r.taken != nil {
		r.taken.leave()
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

// isOnItsWay reports whether r was taken from the queue, and has not begun. The manager's lock is held.
func (r *run) isOnItsWay() bool { return r.taken != nil && r.Run.State == journal.RunQueued }

// resetUnattended stops the timer that cancels an unattended run, and starts it anew if r has no reader. m.mu
// is held.
func (m *Manager) resetUnattended(r *run) {
	if r.Run.IsOver() || r.hasLeft { // The timer now forgets the run, and must keep running.
		return
	}
	if r.timer != nil {
		r.timer.Stop()
	}
	if r.Run.Attached == 0 && r.unattended != Forever {
		r.timer = time.AfterFunc(r.unattended, func() { r.stop(m.canceledByNode(fmt.Errorf("nobody was attached for %v", r.unattended))) })
	}
}

// canceledByNode returns a cancel cause that names this node as the canceller.
func (m *Manager) canceledByNode(why error) error {
	return &cluster.Canceled{Canceller: m.node.ID(), Cause: why, Wave: identity.New()}
}

// finish records that the work of r has ended. The other parameters are the results of work. A run that has never
// begun is forgotten, and leaves no record.
func (m *Manager) finish(r *run, end End, isRefused bool, err error) {
	m.mu.Lock()
	m.args -= r.argSize
	if r.Run.State == "" { // The actor never took the work, so start returns the error.
		r.err = err
		m.forget(r)
		m.mu.Unlock()
		return
	}
	if r.isOnItsWay() && isRefused && r.ctx.Err() == nil && mayPass(err) {
		r.taken.leave()
		m.giveBack(r.id, r.taken)
		m.forget(r)
		r.hasLeft = true
		r.Run.Node = identity.NodeID{}
		r.Run.Actor = identity.ActorID{Name: r.Run.Actor.Name}
		r.wakeReaders()
		m.mu.Unlock()
		return
	}
	m.conclude(r, end, err)
	info, result := r.Run, end.Result
	end = r.End
	m.mu.Unlock()
	m.closeLog(r, end, result)
	// Log: A [run](queue.md) is over. `outcome` says how it ended.
	m.log.Info("run ended", slog.String("run", info.ID.String()), slog.String("actor", info.Actor.Name),
		slog.String("endpoint", info.Endpoint), slog.String("by", info.By), slog.String("outcome", info.Verdict()))
}

// conclude records the outcome of a run, notifies its readers and the registrars, and schedules its
// removal. m.mu is held.
func (m *Manager) conclude(r *run, end End, err error) {
	if r.Run.IsOver() { // It has not begun, or Stop has already concluded it.
		return
	}
	if r.isOnItsWay() {
		r.taken.leave()
	}
	end.Run = r.Run
	end.Run.Ended = time.Now().UTC()
	wave := end.setOutcome(err)
	r.End = end
	m.report(r)
	m.store.finish(r.output, end.Result)
	r.hadResult, r.Result = !job.IsEmpty(end.Result), nil // Only the store holds the result, so that it can free it.
	e := r.Run.Event()
	e.Wave, e.Reason = wave, r.publicReason()
	m.node.Journal().Add(&e)
	r.wakeReaders()

	if r.timer != nil {
		r.timer.Stop()
	}
	r.timer = time.AfterFunc(keepEnded, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.forget(r)
	})
	if m.ended = append(m.ended, r); len(m.ended) > m.limits.Runs {
		m.forget(m.ended[0])
	}
}

// forget drops a run that does not run. m.mu is held.
func (m *Manager) forget(r *run) {
	if r.timer != nil {
		r.timer.Stop()
	}
	if m.all[r.Run.ID] == r { // A run whose start was refused may have been started again.
		delete(m.all, r.Run.ID)
	}
	m.ended = slices.DeleteFunc(m.ended, func(other *run) bool { return other == r })
	m.store.remove(r.output)
}

// find returns the run with that id. A start counts only when the work has begun, because the actor may still refuse
// it.
func (m *Manager) find(id identity.UUID) (*run, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r := m.all[id]; r != nil && r.Run.State != "" {
		return r, nil
	}
	return nil, &UnknownError{ID: id.String()}
}

// findArriving is find, but also waits for a run that the queue of the registrars has just given to this node.
func (m *Manager) findArriving(ctx context.Context, id identity.UUID) (*run, error) {
	if r, err := m.find(id); err == nil {
		return r, nil
	}
	m.awaitFlight(ctx)
	return m.find(id)
}

// state returns a copy of the current state of r. m.mu must not be held.
func (m *Manager) state(r *run) journal.Run {
	m.mu.Lock()
	defer m.mu.Unlock()
	return r.Run
}

// cancel cancels a run, and returns when its work has ended. If the node has returned the run, the result has no node.
func (m *Manager) cancel(ctx context.Context, c cancellation) (journal.Run, error) {
	r, err := m.findArriving(ctx, c.ID)
	if err != nil {
		return journal.Run{}, err
	}
	why := c.cause(ctx)
	r.stop(why)
	err = m.awaitCanceled(ctx, r, why)
	return m.state(r), err
}

// awaitCanceled returns when r, which was canceled with why, has ended or was returned.
func (m *Manager) awaitCanceled(ctx context.Context, r *run, why *cluster.Canceled) error {
	if why.Kill && !errors.Is(context.Cause(r.ctx), why) { // Another cancel was first, or the timeout.
		m.kill(ctx, r, why)
	}
	select {
	case <-r.done: // The node gives up on work that takes longer than its grace.
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// kill ends the work of r without time to clean up. r has been canceled before, so its ctx cannot carry the kill.
// Instead, the kill is sent to the run's id, with why as its cause.
func (m *Manager) kill(ctx context.Context, r *run, why error) {
	if state := m.state(r); state.State == journal.RunRunning {
		_, _ = m.node.CancelID(ctx, state.ID.String(), why) // If it fails, the earlier cancel still ends the work.
	}
}
