//go:build unix

package server_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.opentelemetry.io/otel/exporters/stdout/stdoutmetric"
	"go.opentelemetry.io/otel/exporters/stdout/stdouttrace"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/server"
	"github.com/tandem-actors/tandem/service"
)

// shopMain is a program with providers of its own. With $TEST_SLOW, its last request waits for that file. It then needs the
// store and a new lease.
func shopMain() {
	traces := sdktrace.NewTracerProvider(sdktrace.WithBatcher(must.Get(stdouttrace.New()), sdktrace.WithBatchTimeout(time.Hour)))
	metrics := sdkmetric.NewMeterProvider(sdkmetric.WithReader(sdkmetric.NewPeriodicReader(must.Get(stdoutmetric.New()), sdkmetric.WithInterval(time.Hour))))
	cfg, slow := server.FromEnv(), os.Getenv("TEST_SLOW")
	cfg.Node.TracerProvider, cfg.Node.MeterProvider = traces, metrics
	if slow != "" {
		cfg.Node.Kinds = []cluster.Kind{{Name: "cart", Allow: cluster.AllowAll, Serve: serveCart}}
	}
	server.Main(cfg, func(life context.Context, node *cluster.Node) error {
		service.Defer(life, func(ctx context.Context) error {
			_, span := traces.Tracer("shop").Start(ctx, "the last span")
			span.End()
			must.Get(metrics.Meter("shop").Int64Counter("the.last.count")).Add(ctx, 1)
			if os.Getenv("TEST_FAIL") != "" {
				return io.ErrClosedPipe
			}
			return nil
		})
		if slow != "" {
			service.Go(life, func(ctx context.Context) error {
				<-ctx.Done()
				return lastRequest(life, node, slow)
			})
		}
		return nil
	})
}

func serveCart(ctx context.Context, _ *cluster.Nursery) ([]cluster.Endpoint, error) {
	return []cluster.Endpoint{Greet.Serve(greet)}, cluster.OnEnd(ctx, func(context.Context, error) error { slog.Info("cart saved"); return nil })
}

func lastRequest(ctx context.Context, node *cluster.Node, file string) error {
	slog.Info("last request")
	for _, err := os.Stat(file); err != nil; _, err = os.Stat(file) {
		if err := sleep.For(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}
	ctx, stop := context.WithTimeout(ctx, testkit.Timeout)
	defer stop()
	_, callErr := Greet.Call(ctx, node.Entity("cart", "ann"), "Ann")
	_, queueErr := Greet.Queue(ctx, node.Entity("cart", "ann"), "Ann", cluster.RunOptions{})
	return errors.Join(callErr, queueErr)
}

func TestMain_copiesThatStopTogetherKeepAMajority(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "go on")
	a := startOnTerminal(t, "shop")
	join := strings.Fields(a.await(`TANDEM_JOIN=.*\n`))
	b := startMain(t, "shop", join...)
	b.await("service ready")
	c := startMain(t, "shop", append(join, "TEST_SLOW="+file, "TANDEM_LIMITS_DRAIN_GRACE=1h")...)
	c.await("service ready")

	// With the first of them gone, a majority is left, so it does not wait.
	noError(t, c.Process.Signal(syscall.SIGTERM))
	c.await("last request")
	noError(t, a.Process.Signal(syscall.SIGTERM))
	a.exits(0)
	noError(t, b.Process.Signal(syscall.SIGTERM))
	b.await("the server stays")
	b.await("the last span") // The program has cleaned up before.
	noError(t, os.WriteFile(file, nil, 0o600))
	c.exits(0)
	c.await("cart saved")
	b.exits(0)
}

func TestMain_cleansUpAndFlushesTheProgramsProviders(t *testing.T) {
	t.Parallel()
	p := startMain(t, "shop", "TEST_FAIL=1")
	p.await("service ready")
	noError(t, p.Process.Signal(syscall.SIGTERM))
	p.exits(1)
	p.await(`error: the function of service.Defer at \S+stop_test.go:\d+ has failed: io: read/write on closed pipe`)
	p.await("the last span")
	p.await(`the\.last\.count`)
}

func TestClose_staysForANodeThatDrainsItsEntities(t *testing.T) {
	t.Parallel()
	s := start(t, server.Config{Dir: t.TempDir(), Listen: anyPort})
	token, err := s.JoinToken(t.Context())
	noError(t, err)
	begun, mayEnd := make(chan struct{}), make(chan struct{})
	busy := Greet.Serve(func(context.Context, string) (string, error) { close(begun); <-mayEnd; return "", nil })
	serve := func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
		return []cluster.Endpoint{busy}, nil
	}
	node, err := cluster.Start(testkit.Soon(t), cluster.Config{Join: s.URL(), Token: token, StateDir: t.TempDir(), Kinds: []cluster.Kind{{Name: "cart", Serve: serve}}})
	noError(t, err)
	defer node.Close()
	results := make(chan error, 3)
	go func() { _, err := Greet.Call(t.Context(), node.Entity("cart", "ann"), ""); results <- err }()
	<-begun
	go func() { results <- node.Drain(t.Context()) }()
	testkit.Eventually(t, "the drain", func() bool { return node.Err() != nil })
	noError(t, s.Node().Drain(testkit.Soon(t)))
	go func() { results <- s.Close() }()
	select {
	case err := <-results:
		t.Errorf("the call, the drain or the server has ended early, with %v", err)
		results <- nil
	case <-time.After(3 * time.Second):
	}
	close(mayEnd)
	for range 3 {
		noError(t, <-results)
	}
}
