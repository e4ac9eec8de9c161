// Package dashboard is the web pages of a registrar. They show runs, failed calls, batches, schedules, pools, machines,
// nodes and actors, and who canceled what. They are part of the binary and load nothing from other sites.
//
// routes.go lists the routes and who may use them, and user.go says whose work a user may see and change. Pages ask
// again each second, so memo.go lets them share answers. Each answer has a bound, so that browsers can show a cluster
// of any size.
package dashboard

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/cancels"
	"github.com/tandem-actors/tandem/internal/job/failures"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
)

// A Config says what a dashboard shows. Cancel and the fields of Work may be left out.
type Config struct {
	// Look returns the current state of the cluster. The caller must not modify it.
	Look func() View
	// Warnings returns the warnings of the registrar's checks, for users who see the whole cluster. It may be nil.
	Warnings func() []string
	// Journal has the events of nodes.
	Journal *journal.Ring[journal.Event]
	// HasMachines says that the registrar is part of a server, and so lists machines.
	HasMachines bool
	// Registry has the changes of the registry.
	Registry *journal.Ring[discovery.Event]
	// Admit reserves a stream slot until release is called. ok is false if all slots are taken.
	Admit func() (release func(), ok bool)
	// Stop, once closed, ends all streams.
	Stop <-chan struct{}
	// Cancel cancels an actor in the name of a user of the page. If nil, the page is read-only.
	// goOn counts the descendants that outlast the cancel.
	Cancel func(ctx context.Context, c lookup.Cancel) (goOn int, err error)
	// Explainer says who stopped something.
	Explainer *lookup.Explainer
	// Logger gets the changes that users make.
	Logger *slog.Logger
	Work
}

// Work is how a dashboard reaches runs, batches and jobs.
type Work struct {
	// History has the runs. If nil, there are none.
	History History
	// Queue reaches the queue of the registrars. If nil, no batch is paused.
	Queue *queue.Client
	// Callers asks a node who has called its actors with a name. If nil, no node is asked.
	Callers func(ctx context.Context, node identity.UUID, actor string) (*calls.Counts, error)
	// WithNode calls f with a node. If nil, everything fails that needs one.
	WithNode func(ctx context.Context, f func(*cluster.Node) error) error
}

// A History has the records of runs. That of a registrar implements it.
type History interface {
	Page(q journal.RunQuery) journal.RunList
	ReadRecord(id identity.UUID) (_ *journal.RunRecord, incomplete error)
	Cancels(owner string, limit int) (_ []cancels.Summary, more bool, incomplete error)
	batches.Store
	failures.Store
}

type noHistory struct{}

func (noHistory) Page(journal.RunQuery) journal.RunList                { return journal.RunList{} }
func (noHistory) Scan(journal.RunQuery) journal.RunList                { return journal.RunList{} }
func (noHistory) ReadRecord(identity.UUID) (*journal.RunRecord, error) { return nil, nil }
func (noHistory) Batches(_, _ string) ([]identity.UUID, error)         { return nil, nil }
func (noHistory) Tallies(queue.TallyQuery, func(*queue.Tally)) error   { return nil }
func (noHistory) Counted([]identity.UUID) ([]journal.Run, error)       { return nil, nil }

func (noHistory) Cancels(string, int) ([]cancels.Summary, bool, error) { return nil, false, nil }
func (noHistory) ScanCalls(journal.RunQuery) journal.RunList           { return journal.RunList{} }

func (noHistory) Records([]identity.UUID) (map[identity.UUID]*journal.RunRecord, error) {
	return nil, nil
}

func (noHistory) Size(identity.UUID, string) (queue.Size, time.Duration, error) {
	return queue.Size{}, 0, nil
}

// A View is what a registrar knows at one moment.
type View struct {
	Registrar string // Its name.
	Degraded  string // Why it may be out of date, or "".
	Taken     time.Time
	Nodes     []discovery.NodeRecord
	Actors    []discovery.Record // Sorted by name.
	// Ring returns the processes in the ring. Nodes of "tandem start" join it, and commands do not. It may be nil.
	Ring func() []discovery.RingMember
}

// A Dashboard answers the requests of the pages.
type Dashboard struct {
	cfg           Config
	encoder       encoder
	failures      *failures.Source
	lifetime      context.Context // Of the work that goes on when its browser leaves. Close ends it.
	end           context.CancelFunc
	listCache     *memo         // For lists and batches.
	logCache      *memo         // For the contents of runs and parts of their logs, which are larger.
	downloadSlots chan struct{} // Semaphore for files that are being saved. Further ones are refused.
}

// Limits of the memory that the pages can take.
const (
	maxLists     = 128
	maxLogs      = 32
	maxDownloads = 8
)

// New returns a dashboard. The caller must close it. A missing History acts as an empty one, and without WithNode,
// requests that need a node fail.
func New(cfg Config) *Dashboard {
	if cfg.History == nil {
		cfg.History = noHistory{}
	}
	if cfg.WithNode == nil {
		cfg.WithNode = func(context.Context, func(*cluster.Node) error) error {
			return errors.New("this registrar cannot join the cluster")
		}
	}
	d := &Dashboard{cfg: cfg, failures: failures.NewSource(cfg.History, cfg.Queue), downloadSlots: make(chan struct{}, maxDownloads)}
	// Actions and shared lookups outlive their requests, so they run in a context that only Close ends.
	d.lifetime, d.end = context.WithCancel(context.Background())
	d.listCache, d.logCache = newMemo(d.lifetime, maxLists, listTimeout), newMemo(d.lifetime, maxLogs, readTimeout)
	return d
}

// Close interrupts the actions that still run, and waits for the goroutines of d. It may be called twice.
func (d *Dashboard) Close() {
	d.end()
	d.listCache.wait()
	d.logCache.wait()
}
