package history

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/fairbox"
	"github.com/tandem-actors/tandem/internal/job/cancels"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/replica"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/registrar/outcomes"
)

// A Config configures a [History]. It needs Bus, Self, Nodes and Group.
type Config struct {
	Store store.Config
	// Database takes the place of the file that Store describes. The history closes it.
	Database Database
	Bus      journal.Bus
	Realm    string
	// Self is this registrar.
	Self Registrar
	// HeardAt returns when the last heartbeat of a node has arrived, or zero. It may be nil.
	HeardAt func(identity.NodeID) time.Time
	// Nodes returns whether each node in the registry may be alive, and an error if some may be missing.
	Nodes func() (isAlive map[identity.NodeID]bool, incomplete error)
	// RefusedNodes is that of [dispatch.Config].
	RefusedNodes func() map[identity.UUID]bool
	// Group returns the present state of the registrars.
	Group func() Group
	// Actors, QueueFor, Versions and Fork are those of [dispatch.Config]. Without Actors, the history keeps no queue and no keys.
	Actors   func(is func(identity.ActorID) bool) []identity.ActorID
	QueueFor []string
	Versions func() map[string]string
	Fork     identity.UUID
	// Machines is that of [dispatch.Config].
	Machines dispatch.Machines
	// Traces is that of [dispatch.Config], too.
	Traces trace.TracerProvider
	// IsTemporary says that the directory of Store does not outlast the machine.
	IsTemporary bool
	// Fail gets an error that matches [ErrOtherStore], and the registrar must then stop. If nil, stores are not compared.
	Fail func(error)
	// Meter may be nil.
	Meter Meter
	// Outcomes shares what it counts through the store. It may be nil.
	Outcomes *outcomes.Meter
}

// A Registrar has a name that outlasts restarts, and an id that does not.
type Registrar = replica.Registrar

// A Group is what a registrar knows about the others.
type Group = replica.Group

// A History implements [journal.History] and [journal.Finder].
type History struct {
	*tailStore

	cfg          Config
	entries      Store
	collector    *journal.Collector
	nodes        nodeTable
	gone         goneTable
	cancelList   *cancelList
	deathNotices chan func()
	log          *slog.Logger

	calls          *fairbox.Box[*journal.RunRecord] // The failed calls that are not stored yet.
	droppedByNodes atomic.Uint64

	storeReady func() error
	isCompared atomic.Bool // See [History.checkSameStore].

	lifetime     context.Context
	stop         context.CancelFunc
	running      sync.WaitGroup
	unsubscribes []func()                            // Each ends a subscription.
	dispatcher   atomic.Pointer[dispatch.Dispatcher] // Nil without a queue.
	unanswered   atomic.Pointer[time.Time]           // When the dispatcher has last failed to say why runs wait.
}

// Open opens the history, which then takes events. The caller must close it.
func Open(cfg Config) *History {
	h := &History{cfg: cfg}
	h.log = cmp.Or(cfg.Store.Logger, slog.New(slog.DiscardHandler))
	// Without a database, each registrar has a file, and Raft replicates them.
	if cfg.Database == nil {
		files := replica.Open(replica.Config{File: cfg.Store, Bus: cfg.Bus, Realm: cfg.Realm, Self: cfg.Self, Group: cfg.Group})
		h.entries = files
		h.storeReady = files.Ready
	} else {
		h.entries = cfg.Database
		h.storeReady = h.checkSameStore
	}
	// A registrar with a database must first check that the others use the same one, and calls cfg.Fail to stop if they
	// do not. A nil Fail turns that check off. Files need no such wait, because they decide nothing without a majority.
	h.isCompared.Store(cfg.Database == nil || cfg.Fail == nil)
	// Background goroutines work off the records of failed calls, and the notices that nodes have ended.
	h.calls = fairbox.New[*journal.RunRecord](maxCallBytes)
	h.deathNotices = make(chan func(), maxDeathNotices)
	h.cancelList = &cancelList{entries: h.entries, changed: make(chan struct{}, 1)}
	h.tailStore = newTailStore(h.entries)
	h.gone.all = make(map[identity.UUID]string)
	h.nodes.all = make(map[identity.NodeID]*node)
	h.lifetime, h.stop = context.WithCancel(context.Background())
	return h
}

// workers is how many notices about ended nodes are handled at a time.
const workers = 32

// Serve makes the history answer nodes and other registrars. c is the collector that feeds it. Serve starts the
// background goroutines and returns.
func (h *History) Serve(c *journal.Collector) error {
	h.collector = c
	// Unlike a database, replicated files must talk to the other registrars.
	if files, ok := h.entries.(*replica.Store); ok {
		if err := files.Serve(); err != nil {
			return err
		}
	}
	// Other registrars ask which store this one uses.
	if err := h.serveOrigin(); err != nil {
		return err
	}
	if err := h.serveQueue(); err != nil {
		return err
	}
	stop, err := c.ServeHistory(h)
	if err != nil {
		return err
	}
	h.unsubscribes = append(h.unsubscribes, stop)
	h.running.Go(h.watchNodes)
	h.running.Go(h.writeCalls)
	h.running.Go(func() { h.writeTails(h.lifetime) })
	h.running.Go(func() { h.cancelList.write(h.lifetime) })
	if m := h.cfg.Outcomes; m != nil {
		h.running.Go(func() { m.Share(h.lifetime, h.entries) })
	}
	// Fail stops a registrar whose store differs from the cluster's. Without it, stores are not compared.
	if h.cfg.Fail != nil {
		h.running.Go(h.compareStores)
	}
	for range workers {
		h.running.Go(h.handleDeathNotices)
	}
	return nil
}

// Close stops the history, and writes what has arrived.
func (h *History) Close() error {
	// Buffered records of failed calls get a moment to reach the store.
	h.awaitCalls()
	h.stop()
	for _, stop := range h.unsubscribes {
		stop()
	}
	if d := h.dispatcher.Load(); d != nil {
		d.Close()
	}
	h.running.Wait()
	h.cancelList.save()
	flushOutcomes(h.cfg.Outcomes, h.entries)
	return h.entries.Close()
}

// Status describes the store, and adds how many records of failed calls were dropped. A history file that was left
// behind after a switch to a database is reported as a fault.
func (h *History) Status() store.Status {
	status := h.entries.Status()
	status.AddFault(h.checkFileMoved())
	status.DroppedCalls = h.droppedCalls()
	return status
}

// Ready returns an error while a rolling update must wait for this registrar. It does not wait for a store that is
// down.
func (h *History) Ready() error { return h.storeReady() }

// AddEvent implements [journal.History].
func (h *History) AddEvent(e *journal.Event) {
	h.entries.Put([]*store.Entry{{Event: new(*e), Node: e.Node}}, nil)
	h.cancelList.summarize(func(t *cancels.Table) { t.AddEvent(e) })
}
