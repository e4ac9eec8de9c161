package history

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/election"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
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
	// Nodes returns whether each node in the registry may be alive, and why some may be missing, or "".
	Nodes func() (isAlive map[identity.NodeID]bool, doubt string)
	// Group returns the present state of the registrars.
	Group func() Group
	// Witness tells dead nodes from silent ones. If nil, no node is found dead.
	Witness Witness
	// Actors and QueueFor are those of [dispatch.Config]. If Actors is nil, the history keeps no queue.
	Actors   func(is func(identity.ActorID) bool) []identity.ActorID
	QueueFor []string
	// IsTemporary says that the directory of Store does not outlast the machine.
	IsTemporary bool
	// Fail gets an error that matches [ErrOtherStore], and the registrar must then stop. If nil, stores are not compared.
	Fail func(error)
}

// A Registrar has a name that outlasts restarts, and an id that does not.
type Registrar struct {
	Name string
	ID   identity.UUID
}

// A Group is what a registrar knows about the others.
type Group struct {
	Others  []Registrar // Those that are alive.
	Size    int         // How many there are, with this one and the dead ones.
	IsReady bool        // This one has joined them, and its NATS reaches theirs.
	IsSet   bool        // An operator has said how many there should be.

	// Unversioned has the ids of those among Others that have not named their version, as earlier releases never do.
	Unversioned []identity.UUID
}

// A History implements [journal.History] and [journal.Finder].
type History struct {
	cfg       Config
	entries   Store // One of the next two. The other is nil.
	store     *store.Store
	database  Database
	collector *journal.Collector
	nodes     nodeTable
	peers     peerTable
	deaths    deathTable
	ballots   chan ballot
	receipts  chan receiptRequest
	terms     *election.Member // Nil with a database.
	log       *slog.Logger

	done       context.Context
	stop       context.CancelFunc
	running    sync.WaitGroup
	serving    []func() // Each ends a subscription.
	closeQueue func()   // Nil without a queue.
	closeTerms func()   // Nil with a database.
}

// Open opens the history, which then takes events and reports. The caller must close it.
func Open(cfg Config) *History {
	h := &History{cfg: cfg, database: cfg.Database, ballots: make(chan ballot, maxBallots)}
	h.log = cmp.Or(cfg.Store.Logger, slog.New(slog.DiscardHandler))
	if h.database == nil {
		h.store = store.Open(cfg.Store)
		h.entries, h.terms = file{h.store}, h.newMember()
	} else {
		h.entries = h.database
		h.peers.set(groupState{others: []Registrar{}, voters: 1, isCurrent: true, isCaughtUp: cfg.Fail == nil})
	}
	h.receipts = make(chan receiptRequest, maxReceipts)
	h.deaths.silentSince, h.deaths.dead = make(map[identity.UUID]time.Time), make(map[identity.UUID]death)
	h.deaths.wake, h.deaths.noted = make(chan struct{}, 1), make(chan identity.UUID, journal.MaxPage)
	h.deaths.forgotten = make(map[identity.UUID]time.Time)
	h.nodes.all = make(map[identity.NodeID]*node)
	h.done, h.stop = context.WithCancel(context.Background())
	return h
}

// Serve makes the history answer nodes and other registrars. c is the collector that feeds it.
func (h *History) Serve(c *journal.Collector) error {
	h.collector = c
	answer := h.answerPeer
	if h.database != nil {
		answer = h.answerOrigin
	}
	stop, err := h.cfg.Bus.Subscribe(h.subject(h.cfg.Self.ID), "", answer)
	if err != nil {
		return err
	}
	h.serving = append(h.serving, stop)
	if h.cfg.Actors != nil { // First, because a registrar that lists runs and ignores the queue counts as old.
		if err := h.serveQueue(); err != nil {
			return err
		}
	}
	if stop, err = c.ServeHistory(h); err != nil {
		return err
	}
	h.serving = append(h.serving, stop)
	h.running.Go(h.watchNodes)
	h.running.Go(h.watchDeaths)
	if h.cfg.Fail != nil {
		h.running.Go(h.compareStores)
	}
	if h.database != nil {
		for range databaseWorkers {
			h.running.Go(h.giveReceipts)
			h.running.Go(h.countBallots)
		}
		return nil
	}
	if h.closeTerms, err = h.terms.Serve(); err != nil {
		return err
	}
	h.running.Go(h.giveReceipts)
	h.running.Go(h.copyFromPeers)
	h.running.Go(h.countBallots)
	return nil
}

// Close stops the history, and writes what has arrived.
func (h *History) Close() error {
	h.stop()
	for _, stop := range h.serving {
		stop()
	}
	if h.closeQueue != nil { // After the lists, because clients take lists without a queue for an earlier release.
		h.closeQueue()
	}
	if h.closeTerms != nil { // After the queue, which would warn that it has lost its term.
		h.closeTerms()
	}
	h.running.Wait()
	return h.entries.Close()
}

// Status describes the store.
func (h *History) Status() store.Status {
	status := h.entries.Status()
	status.AddFault(h.unmoved())
	if h.terms == nil {
		return status
	}
	if isWarning, err := h.terms.Problem(); isWarning {
		status.AddWarning(err)
	} else {
		status.AddFault(err)
	}
	return status
}

// Ready returns an error while the registrar copies much from the others. A rolling update must wait for that, or the
// last copy could go before there is a new one.
// It does not wait for a database, but only for the answer that the others have the same.
func (h *History) Ready() error {
	if h.database != nil && !h.peers.state().isCaughtUp {
		return errors.New("it has not yet found that the other registrars have the same database")
	}
	if h.peers.state().isCopying {
		return errors.New("it is copying the history from the other registrars")
	}
	return nil
}

// AddEvent implements [journal.History].
func (h *History) AddEvent(e *journal.Event) {
	h.entries.Put([]*store.Entry{{Event: new(*e), Node: e.Node}}, nil)
}

// AddRun implements [journal.History].
func (h *History) AddRun(r journal.Run) {
	h.entries.Put([]*store.Entry{partial(r, store.FromEvent)}, nil)
}

// partial returns the entry for a run whose record is missing.
func partial(r journal.Run, source store.Source) *store.Entry {
	r.Kept = false
	r.Attached = 0
	r.Summary = ""
	return &store.Entry{Record: &journal.RunRecord{Run: r, Partial: true, NoArgs: true}, Source: source}
}

// entriesOf returns the entries of a report.
func entriesOf(r *journal.Report) (entries []*store.Entry) {
	for _, record := range r.Records {
		record.Run.Kept, record.Run.Attached = false, 0 // Only a current answer of the node can show these two.
		entries = append(entries, &store.Entry{Record: &record, Source: store.FromReport})
	}
	for _, c := range r.Released {
		entries = append(entries, &store.Entry{Claim: &c, Released: true})
	}
	for _, c := range r.Cancels {
		entries = append(entries, &store.Entry{Cancel: &c})
	}
	return entries
}

// AddReport implements [journal.History].
func (h *History) AddReport(from identity.NodeID, r *journal.Report, confirm func()) {
	h.reported(from, r)
	lost := func(e *store.Entry) { h.cancelIfLost(from, e) }
	h.entries.PutReport(entriesOf(r), r.Quick, lost, func(err error) {
		if err == nil { // Otherwise another registrar confirms the report, or the node repeats it.
			confirm()
		}
	})
}
