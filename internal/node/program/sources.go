package program

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/stopping"
	"github.com/tandem-actors/tandem/internal/node/otelsetup"
)

// sources are the HTTP servers and tasks that bring work to a service. They end before its node drains, but for the tasks
// that run a singleton.
type sources struct {
	log      *slog.Logger
	stopNode context.CancelCauseFunc
	isSetUp  chan struct{} // closed when the setup has succeeded
	changed  chan struct{} // gets a token when a task ends, or the count of its singletons changes

	registries *otelsetup.Registries // for service.Metrics

	// These end in this order: tasks are canceled, open requests are cut off, and the ctx of the setup is done.
	accepting, finishing, life          context.Context
	endAccepting, endFinishing, endLife context.CancelCauseFunc
	// handingOver ends after a drain that has had time left. Otherwise the node ends the singletons as it closes.
	handingOver    context.Context
	endHandingOver context.CancelCauseFunc

	mu       sync.Mutex // guards what follows
	deadline time.Time  // of the drain; zero until the service stops
	tasks    map[*task]struct{}
	cleanups []cleanup
	failures []error
	running  sync.WaitGroup // Nothing waits for it, because tasks may be abandoned.
}

type sourcesKey struct{}

func newSources(log *slog.Logger, stopNode context.CancelCauseFunc) *sources {
	s := &sources{log: log, stopNode: stopNode, isSetUp: make(chan struct{}), changed: make(chan struct{}, 1), tasks: make(map[*task]struct{})}
	s.life, s.endLife = context.WithCancelCause(context.WithValue(context.Background(), sourcesKey{}, s))
	s.finishing, s.endFinishing = context.WithCancelCause(s.life)
	s.accepting, s.endAccepting = context.WithCancelCause(s.finishing)
	s.handingOver, s.endHandingOver = context.WithCancelCause(context.Background())
	return s
}

func sourcesOf(ctx context.Context, caller string) (*sources, error) {
	if s, ok := ctx.Value(sourcesKey{}).(*sources); ok {
		return s, nil
	}
	return nil, fmt.Errorf("%w: %s needs the ctx that service.Main or server.Main gives to its setup", cluster.ErrMisuse, caller)
}

// HTTP implements service.HTTP.
func HTTP(ctx context.Context, srv *http.Server) error {
	s, err := sourcesOf(ctx, "service.HTTP")
	if err != nil {
		return err
	}
	if srv == nil {
		return fmt.Errorf("%w: service.HTTP needs a server, and got nil", cluster.ErrMisuse)
	}
	scheme, serve := "http", srv.Serve
	if srv.TLSConfig != nil {
		scheme, serve = "https", func(l net.Listener) error { return srv.ServeTLS(l, "", "") }
	}
	l, err := net.Listen("tcp", cmp.Or(srv.Addr, ":"+scheme))
	if err != nil {
		return fmt.Errorf("%w; choose another Addr for the http.Server", err)
	}
	if !s.start(func(*task) { s.serveHTTP(srv, l, serve) }) {
		_ = l.Close() // Nothing was accepted.
		return context.Cause(s.accepting)
	}
	// Log: A Go service serves its own routes at `url`, once it is ready.
	s.log.Info("service listens", slog.String("url", scheme+"://"+l.Addr().String()))
	return nil
}

// serveHTTP runs srv from the end of the setup until the service stops, and waits for its open requests.
func (s *sources) serveHTTP(srv *http.Server, l net.Listener, serve func(net.Listener) error) {
	defer func() { _ = l.Close() }() // Usually srv has closed it.
	select {
	case <-s.isSetUp:
	case <-s.accepting.Done():
		return
	}
	base := srv.BaseContext
	srv.BaseContext = func(l net.Listener) context.Context {
		if base == nil {
			return stopping.With(context.Background(), s.accepting.Done())
		}
		return stopping.With(base(l), s.accepting.Done())
	}
	defer countConnections(srv).Wait() // Close does not wait for handlers.
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		if err := serve(l); !errors.Is(err, http.ErrServerClosed) {
			s.fail(fmt.Errorf("serve http at %v: %w", l.Addr(), err))
		}
	})
	<-s.accepting.Done()
	if srv.Shutdown(s.finishing) != nil {
		_ = srv.Close() // It only repeats the error of the listener.
	}
}

// countConnections makes srv count its connections until their last handler has returned, or has hijacked them.
func countConnections(srv *http.Server) *sync.WaitGroup {
	open, own := new(sync.WaitGroup), srv.ConnState
	srv.ConnState = func(c net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			open.Add(1)
		case http.StateClosed, http.StateHijacked:
			defer open.Done()
		case http.StateActive, http.StateIdle:
		}
		if own != nil {
			own(c, state)
		}
	}
	return open
}

// start calls run in a new task, and reports true, unless the service is stopping.
func (s *sources) start(run func(*task)) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.accepting.Err() != nil {
		return false
	}
	t := &task{sources: s}
	s.tasks[t] = struct{}{}
	s.running.Go(func() {
		defer s.remove(t)
		run(t)
	})
	return true
}

func (s *sources) remove(t *task) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.tasks, t)
	chans.Signal(s.changed)
}

// fail stops the service in order, and makes err a part of its result.
func (s *sources) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures = append(s.failures, err)
	s.stopNode(err)
}

// err returns the failures of the service.
func (s *sources) err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return errors.Join(s.failures...)
}
