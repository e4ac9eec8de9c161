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
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/base/stopping"
	"github.com/tandem-actors/tandem/internal/node/runner"
)

// lastWait is how long tasks may take to end after their node has closed.
const lastWait = time.Second

// sources are the HTTP servers and tasks that bring work to a service. They end before its node drains.
type sources struct {
	log      *slog.Logger
	stopNode context.CancelCauseFunc
	isSetUp  chan struct{} // closed when the setup has succeeded
	ended    chan struct{} // closed when all tasks have ended, after the end of accepting

	// These end in this order: tasks are canceled, open requests are cut off, and the ctx of the setup is done.
	accepting, finishing, life          context.Context
	endAccepting, endFinishing, endLife context.CancelCauseFunc

	mu       sync.Mutex // guards failures, and orders new tasks before the wait for all
	tasks    sync.WaitGroup
	failures []error
}

type sourcesKey struct{}

func newSources(log *slog.Logger, stopNode context.CancelCauseFunc) *sources {
	s := &sources{log: log, stopNode: stopNode, isSetUp: make(chan struct{}), ended: make(chan struct{})}
	s.life, s.endLife = context.WithCancelCause(context.WithValue(context.Background(), sourcesKey{}, s))
	s.finishing, s.endFinishing = context.WithCancelCause(s.life)
	s.accepting, s.endAccepting = context.WithCancelCause(s.finishing)
	context.AfterFunc(s.accepting, func() {
		s.mu.Lock()
		s.mu.Unlock() //nolint:staticcheck,gocritic // A task that was being added is counted now.
		s.tasks.Wait()
		close(s.ended)
	})
	return s
}

func sourcesOf(ctx context.Context, caller string) (*sources, error) {
	if s, ok := ctx.Value(sourcesKey{}).(*sources); ok {
		return s, nil
	}
	return nil, fmt.Errorf("%w: %s needs the ctx that service.Main or server.Main gives to its setup", cluster.ErrMisuse, caller)
}

// Go implements service.Go.
func Go(ctx context.Context, task func(context.Context) error) error {
	s, err := sourcesOf(ctx, "service.Go")
	if err != nil {
		return err
	}
	s.start(func() {
		ctx, cancel := context.WithCancelCause(stopping.With(ctx, s.accepting.Done()))
		defer cancel(nil)
		defer context.AfterFunc(s.accepting, func() { cancel(context.Cause(s.accepting)) })()
		err := task(ctx)
		hasObeyed := s.accepting.Err() != nil && fault.IsCancellation(err, cluster.ErrMoved)
		if !hasObeyed && isFailure(ctx, err) {
			s.fail(fmt.Errorf("a task of the service has failed: %w", err))
		}
	})
	return nil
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
	if !s.start(func() { s.serveHTTP(srv, l, serve) }) {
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

// start runs task, and reports true, unless the service is stopping.
func (s *sources) start(task func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.accepting.Err() != nil {
		return false
	}
	s.tasks.Go(task)
	return true
}

// fail stops the service in order, and makes err a part of its result.
func (s *sources) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures = append(s.failures, err)
	s.stopNode(err)
}

// drain stops the sources, and waits for them for half of the time that ctx has left. The rest is for the node.
func (s *sources) drain(ctx context.Context) {
	s.endAccepting(runner.ErrStopping)
	deadline, _ := ctx.Deadline() // A drain always has one.
	select {
	case <-s.ended:
	case <-ctx.Done():
	case <-time.After(time.Until(deadline) / 2):
		// Log: They have used up their half of `$TANDEM_LIMITS_DRAIN_GRACE`. The requests are cut off, and the node drains.
		s.log.Warn("requests or tasks of the service still run")
		s.endFinishing(runner.ErrStopping)
	}
}

// close ends the sources at once, and the ctx of the setup.
func (s *sources) close() { s.endLife(runner.ErrStopping) }

// wait returns the failures of the service, when its node has closed. It abandons tasks that ignore their cancel.
func (s *sources) wait() error {
	s.close()
	select {
	case <-s.ended:
	case <-time.After(lastWait):
		s.fail(errors.New("the setup or a task of service.Go has not ended; each must return when its ctx is done"))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return errors.Join(s.failures...)
}
