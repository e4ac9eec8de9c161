package program

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/internal/serve/web"
)

// probesCloseTimeout is how long the last probes may take at the end of the process.
const probesCloseTimeout = 500 * time.Millisecond

// probes serves /livez, /readyz and /metrics.
type probes struct {
	check atomic.Pointer[func() error] // says why the service is not ready
}

// follow makes check decide whether the service is ready.
func (p *probes) follow(check func() error) { p.check.Store(&check) }

// fail makes /readyz fail with that reason.
func (p *probes) fail(reason string) { p.follow(func() error { return errors.New(reason) }) }

// listen serves at addr until stop is called. It does nothing if addr is empty. metrics may be nil.
func (p *probes) listen(addr string, metrics http.Handler, log *slog.Logger) (stop func(), err error) {
	if addr == "" {
		return func() {}, nil
	}
	l, err := web.Listen(addr)
	if err != nil {
		return nil, fmt.Errorf("serve the probes: %w; set $TANDEM_HTTP to a free host:port, like :8401", err)
	}
	p.fail("the node is joining its cluster")
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", p.readyz)
	if metrics != nil {
		mux.Handle("GET /metrics", metrics)
	}
	srv := web.NewServer(mux, log)
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := srv.Serve(l); err != nil {
			log.Error("http ended", slog.String("error", err.Error()))
		}
	})
	// Log: A Go service has `/livez`, `/readyz` and `/metrics` at `url`.
	log.Info("probes", slog.String("url", "http://"+l.Addr().String()))
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), probesCloseTimeout)
		defer cancel()
		_ = srv.Close(ctx) // Slower clients are disconnected.
		wg.Wait()
	}, nil
}

func (p *probes) readyz(w http.ResponseWriter, _ *http.Request) {
	check := *p.check.Load()
	if err := check(); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}
