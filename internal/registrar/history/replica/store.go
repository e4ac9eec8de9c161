package replica

import (
	"cmp"
	"context"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/trust/serverlist"
)

// A Config configures a [Store]. It needs Bus, Self and Group.
type Config struct {
	File  store.Config
	Bus   journal.Bus
	Realm string
	Self  Registrar
	// Group returns the present state of the registrars.
	Group func() Group
}

// A Registrar has a name that outlasts restarts, and an id that does not.
type Registrar struct {
	Name string        `cbor:"1,keyasint"`
	ID   identity.UUID `cbor:"2,keyasint"`
}

// A Group is what a registrar knows about the others from gossip and the list of servers.
type Group struct {
	Others  []Registrar // Those that are alive.
	Size    int         // How many there are, with this one and the dead ones.
	Voters  int         // How many there should be, or zero if nobody has said.
	IsReady bool        // This one has joined them, and its NATS reaches theirs.
	// IsFoundedByAll says that List.Wanted registrars must answer to found a group, and not only a majority (L7).
	IsFoundedByAll bool
	// List says what to do about lost registrars.
	List serverlist.List
	// PollEvery is the time between two polls while all is well. If zero, it is a second. Only a group that can never
	// change may take longer.
	PollEvery time.Duration
}

// A Store is one registrar's part of the store. It is safe for concurrent use.
type Store struct {
	cfg  Config
	log  *slog.Logger
	file *store.Store
	link *link

	records, events *sender
	node            atomic.Pointer[node] // The last one, or nil. Only watchGroup replaces it.
	view            atomic.Pointer[view] // From the last poll.
	changed         broadcast            // The node, its leader or its members have changed.

	life    context.Context // It ends all goroutines.
	stop    context.CancelFunc
	running sync.WaitGroup
	serving []func() // Each ends a subscription.
}

// Open opens the file. Reads and writes wait for [Store.Serve]. The caller must close the store.
func Open(cfg Config) *Store {
	s := &Store{cfg: cfg, file: store.Open(cfg.File), records: newSender(), events: newSender()}
	s.log = cmp.Or(cfg.File.Logger, slog.New(slog.DiscardHandler))
	s.life, s.stop = context.WithCancel(context.Background())
	// Subjects below "reg." are for registrars only: nodes can neither publish nor subscribe there. The number keeps
	// a registrar of another protocol out of the group, even if it has the same broker.
	prefix := namespace.Of(cmp.Or(cfg.Realm, identity.DefaultRealm)) + "reg."
	s.link = newLink(s.life, cfg.Bus, prefix+"raft."+strconv.Itoa(release.Protocol)+".", cfg.Self.ID)
	// An empty view stands in until the first poll of the registrars.
	s.view.Store(new(view))
	return s
}

// answerers is how many questions of other registrars are answered at a time.
const answerers = 16

// Serve subscribes to the polls and requests of other registrars. It starts the goroutines that answer them, maintain
// the Raft group, and commit the records and events that wait in memory. Close ends all of these, also after an error.
func (s *Store) Serve() error {
	for _, subscribe := range []func() (func(), error){s.serveHellos, s.link.serve} {
		stop, err := subscribe()
		if err != nil {
			return err
		}
		s.serving = append(s.serving, stop)
	}
	for range answerers {
		s.running.Go(func() { s.link.answerAll(s.life, s.answer) })
	}
	s.running.Go(s.watchGroup)
	s.running.Go(func() { s.deliver(s.records) })
	s.running.Go(func() { s.deliver(s.events) })
	return nil
}

// closeTimeout is how long Close waits for the other registrars.
const closeTimeout = time.Second

// Close writes the buffered entries, hands the Raft leadership to another registrar, and closes the file. The caller
// must first close every term of leadership that [Store.Lead] returned.
func (s *Store) Close() error {
	ctx, stop := context.WithTimeout(s.life, closeTimeout)
	defer stop()
	// Await with no new entries flushes those that wait, which needs a leader. Errors are ignored, because nobody has
	// been told that these entries are stored.
	if n := s.runningNode(); n != nil && n.state().leader != 0 {
		_ = s.records.Await(ctx, nil)
		_ = s.events.Await(ctx, nil)
		n.handOver(ctx)
	}
	s.stop()
	for _, unsubscribe := range s.serving {
		unsubscribe()
	}
	s.running.Wait()
	s.node.Load().close()
	// Wait for the goroutines that send messages to other registrars.
	s.link.wait()
	// If no other registrar shares the history, entries may bypass the Raft log. Those that are still uncommitted then
	// go straight to the file, so that they are not lost.
	if s.isAlone() {
		s.file.Put(append(s.records.Entries(), s.events.Entries()...))
	}
	return s.file.Close()
}

// runningNode returns this registrar's Raft node, or nil if none was started or the last one stopped.
func (s *Store) runningNode() *node {
	if n := s.node.Load(); n != nil && n.life.Err() == nil {
		return n
	}
	return nil
}

// A broadcast wakes all who wait for it. The zero value is ready for use.
type broadcast struct {
	mu sync.Mutex // Guards c.
	c  chan struct{}
}

// next returns a channel that the next call of send closes.
func (p *broadcast) next() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.c == nil {
		p.c = make(chan struct{})
	}
	return p.c
}

// send wakes all waiters by closing their channel. The channel is nil if nobody asked for one since the last send.
func (p *broadcast) send() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.c != nil {
		close(p.c)
		p.c = nil
	}
}

// receive waits for a value of c until ctx is done.
func receive[T any](ctx context.Context, c <-chan T) (v T, err error) {
	select {
	case v = <-c:
		return v, nil
	case <-ctx.Done():
		return v, context.Cause(ctx)
	}
}

// pause waits for d, unless early gets a signal or ctx is done.
func pause(ctx context.Context, d time.Duration, early <-chan struct{}) {
	select {
	case <-time.After(d):
	case <-early:
	case <-ctx.Done():
	}
}
