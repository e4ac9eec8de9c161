package gateway

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/worker"
)

// serveWorker makes the test program the worker of BenchmarkWorker.
func serveWorker() error {
	return worker.Serve(
		worker.Stream("lend", lendToken),
		worker.Func("gather", func(ctx context.Context, _ any) ([]int, error) { return worker.Results[int](ctx) }),
		worker.Func("leave", leaveToken),
		worker.Func("echo", func(_ context.Context, n int) (int, error) { return n, nil }),
		worker.Func("flaky", failSlowly),
		worker.Func("bytes", func(_ context.Context, data []byte) ([]byte, error) { return data, nil }),
		worker.Stream("count", func(_ context.Context, job *worker.Job, n int) (_ int, err error) {
			for i := 0; i < n && err == nil; i++ {
				err = job.Send(i)
			}
			return n, err
		}))
}

// BenchmarkWorker measures the whole way from an HTTP client to a worker process and back, with the pool on the
// gateway's node and on another one. With calls, the pool is near and gives each job a token.
func BenchmarkWorker(b *testing.B) {
	for _, where := range []string{"near", "calls", "far"} {
		addr := startBenchGateway(b, where)
		b.Run(where+"/noop", func(b *testing.B) {
			for call := dialBench(b, addr, "echo", web.JSON, "0"); b.Loop(); {
				call()
			}
		})
		b.Run(where+"/noop64", func(b *testing.B) {
			b.SetParallelism(max(1, 64/runtime.GOMAXPROCS(0)))
			b.RunParallel(func(pb *testing.PB) {
				for call := dialBench(b, addr, "echo", web.JSON, "0"); pb.Next(); {
					call()
				}
			})
		})
		b.Run(where+"/items10000", func(b *testing.B) {
			for call := dialBench(b, addr, "count", web.JSON, "10000"); b.Loop(); {
				call()
			}
		})
		b.Run(where+"/bytes1MB", func(b *testing.B) {
			for call := dialBench(b, addr, "bytes", web.Bytes, strings.Repeat("x", 1e6)); b.Loop(); {
				call()
			}
		})
	}
}

// startBenchGateway starts a gateway and a pool of two workers, and returns the address of the gateway.
func startBenchGateway(b *testing.B, where string) string {
	b.Helper()
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	start := func(cfg cluster.Config) *cluster.Node {
		n, err := cluster.Start(b.Context(), cfg)
		check(err)
		b.Cleanup(func() { check(n.Close()) })
		return n
	}
	n := start(cluster.Config{})
	cfg := pool.Config{Command: []string{os.Args[0]}, Workers: 2}
	if where == "calls" {
		forJobs := NewForJobs(Config{}, n)
		b.Cleanup(func() { check(forJobs.Close(context.Background())) })
		cfg.Calls, cfg.Grants = []string{"pool"}, forJobs.Grants
	}
	p, err := pool.Start(b.Context(), cfg, nil)
	check(err)
	b.Cleanup(func() { check(p.Close(context.Background())) })
	_, err = n.Spawn(b.Context(), "pool", p.Endpoints()...)
	check(err)
	if where == "far" {
		n = start(cluster.Config{Peer: n})
	}
	l, err := web.Listen("127.0.0.1:0")
	check(err)
	g, served := New(Config{}), make(chan error, 1)
	g.Use(n)
	go func() { served <- g.Serve(l) }()
	b.Cleanup(func() { check(g.Close(context.Background())); check(<-served) })
	return l.Addr().String()
}

// dialBench returns a function that sends the same request on one connection, as the Python client does, and reads the
// answer. An [http.Client] would take as much time as the gateway.
func dialBench(b *testing.B, addr, endpoint, kind, body string) (call func()) {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		b.Error(err)
		return func() {}
	}
	b.Cleanup(func() { _ = c.Close() })
	b.ReportAllocs()
	in, request := bufio.NewReaderSize(c, 64<<10), fmt.Appendf(nil,
		"POST /v1/actors/pool/%s HTTP/1.1\r\nHost: %s\r\nAccept: %s\r\n%s: 1h\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s",
		endpoint, addr, web.Frames, headerPause, kind, len(body), body)
	return func() {
		_, _ = c.Write(request) // If it fails, so does the read.
		answer, err := http.ReadResponse(in, nil)
		if err == nil {
			_, err = io.Copy(io.Discard, answer.Body)
			_ = answer.Body.Close()
		}
		if err != nil || answer.StatusCode != http.StatusOK {
			b.Error(answer, err)
		}
	}
}
