package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
	"github.com/tandem-actors/tandem/internal/registrar/dashboard"
	"github.com/tandem-actors/tandem/transport"
)

const (
	// dashboardName is the name of the node that acts for users of the dashboard and the API.
	dashboardName = "dashboard"
	// pageLinger is how long that node stays after a page has used it.
	pageLinger = 15 * time.Second
	// joinNodeTimeout bounds its start.
	joinNodeTimeout = 8 * time.Second
)

// work returns what the dashboard needs for runs, batches and jobs. The dashboard's node starts on demand, and stays
// for pageLinger after each use, so that a polling page does not restart it every time.
func (r *registrar) work() dashboard.Work {
	return dashboard.Work{
		History: r.history, Queue: &queue.Client{Bus: r.data, Realm: r.cfg.Realm},
		WithNode: func(ctx context.Context, f func(*cluster.Node) error) error { return r.node.use(ctx, pageLinger, f) },
		Callers: func(ctx context.Context, node identity.UUID, actor string) (*calls.Counts, error) {
			return r.journal.AskCallers(ctx, node, actor)
		},
	}
}

// nodeStarter returns the function that starts a node at the NATS with that URL.
func (r *registrar) nodeStarter(url string) func(context.Context) (*cluster.Node, error) {
	return func(ctx context.Context) (*cluster.Node, error) {
		ctx, stop := context.WithTimeout(ctx, joinNodeTimeout)
		defer stop()
		// With a queue size of 0, publishing waits for the connection instead of dropping messages.
		bus, err := transport.Dial(ctx, r.dialConfig(url, dashboardName, 0))
		if err != nil {
			return nil, err
		}
		n, err := cluster.Start(ctx, cluster.Config{Name: dashboardName, Bus: bus, Realm: r.cfg.Realm, Logger: r.cfg.Logger, TracerProvider: r.cfg.Traces})
		if err != nil {
			return nil, errors.Join(err, bus.Close())
		}
		if r.data.guard != nil {
			r.data.guard.Vouch(n.ID().Node.UUID)
		}
		return n, nil
	}
}

// A sharedNode is a node that runs only while it is needed, because only nodes can cancel and call. One that stayed
// would be in every list of the cluster's clients.
type sharedNode struct {
	start func(context.Context) (*cluster.Node, error)
	log   *slog.Logger

	mu          sync.Mutex    // Guards the fields below. It is held while the node starts or closes.
	node        *cluster.Node // Nil while there is none.
	users       int
	lingerUntil time.Time   // The node stays until then, even without users.
	timer       *time.Timer // Fires at lingerUntil. It may be nil.
	isClosed    bool
}

// use calls f with the shared node, which it starts if necessary. Afterwards the node stays up for at least linger, so
// that the next call can reuse it.
func (s *sharedNode) use(ctx context.Context, linger time.Duration, f func(*cluster.Node) error) error {
	n, err := s.acquire(ctx)
	if err != nil {
		return fmt.Errorf("join the cluster: %w", err)
	}
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if until := time.Now().Add(linger); until.After(s.lingerUntil) {
			s.lingerUntil = until
		}
		s.users--
		s.closeIfIdle()
	}()
	return f(n)
}

// acquire returns the node, starts it if necessary, and counts the caller as a user. The caller must lower that count
// again.
func (s *sharedNode) acquire(ctx context.Context) (_ *cluster.Node, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isClosed {
		return nil, errors.New("the registrar is stopping")
	}
	// A broken node is replaced, but not under its users while it may still recover.
	isBroken := s.node != nil && s.node.Err() != nil
	if isBroken && (s.users == 0 || errors.Is(s.node.Err(), cluster.ErrClosed)) {
		s.closeNode()
	}
	if s.node == nil {
		if s.node, err = s.start(ctx); err != nil {
			return nil, err
		}
	}
	s.users++
	return s.node, nil
}

// closeIfIdle closes the node if it has no users and its linger time, which ends at s.lingerUntil, is over. If time is
// left, a timer checks again then. s.mu must be held.
func (s *sharedNode) closeIfIdle() {
	if s.timer != nil {
		s.timer.Stop()
	}
	if s.users > 0 || s.node == nil {
		return
	}
	left := time.Until(s.lingerUntil)
	if left <= 0 {
		s.closeNode()
		return
	}
	s.timer = time.AfterFunc(left, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.closeIfIdle()
	})
}

// closeNode closes the node, if there is one. s.mu is held.
func (s *sharedNode) closeNode() {
	if s.node == nil {
		return
	}
	if err := s.node.Close(); err != nil { // Only log the error: it changes the result of no user.
		// Log: There is nothing to do. Cancels and pages are not affected.
		s.log.Warn("node of the dashboard did not close", slog.Any("error", err))
	}
	s.node = nil
}

// close closes the node, even if it has users, and refuses further ones.
func (s *sharedNode) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isClosed = true
	s.closeNode()
	s.closeIfIdle() // This stops the timer.
}
