//go:build unix

package bench

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/process"
)

// timeout limits every wait.
const timeout = time.Minute

var quick = flag.Bool("quick", false, "measure three short rounds: for a first look, not to be quoted")

// The client's portals and connections.
var (
	far  *cluster.Portal // The actor in the server's process.
	near *cluster.Portal // One like it on the client's own node.
	conn *nats.Conn

	// another starts one more server, and returns its actor and its pid.
	another func() (*cluster.Portal, int, error)
)

func TestMain(m *testing.M) {
	flag.Parse()
	run := func() error { return measure(m) }
	if process.IsReexec() {
		run = serve
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// set changes a flag of package testing.
func set(name, value string) {
	if err := flag.Set("test."+name, value); err != nil {
		panic(err)
	}
}

// measure starts the other processes and runs the benchmarks, as many rounds as
// -count says. Package testing itself would repeat each benchmark before the next.
func measure(m *testing.M) (err error) {
	switch {
	case flag.Lookup("test.bench").Value.String() == "":
		set("bench", ".")
		set("benchtime", "1x")
	case *quick:
		set("count", "3")
		set("benchtime", "300ms")
	}
	rounds, err := strconv.Atoi(flag.Lookup("test.count").Value.String())
	if err != nil {
		return err
	}
	set("count", "1")

	ctx := context.Background()
	others := process.NewGroup()
	defer func() { err = errors.Join(err, others.Close(ctx)) }()
	var last *process.Reexec
	start := func(task string) (answer []byte, err error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		last, answer, err = others.StartReexec(ctx, process.Command{Stdout: os.Stderr, Stderr: os.Stderr}, []byte(task))
		if err == nil && len(answer) == 0 {
			err = errors.New("a process ended as it began")
		}
		return answer, err
	}
	url, err := start("")
	if err == nil {
		_, err = start(string(url))
	}
	if err != nil {
		return err
	}
	if conn, err = nats.Connect(string(url)); err != nil {
		return err
	}
	defer conn.Close()
	return withActor(ctx, string(url), "client", func(n *cluster.Node, p *cluster.Portal) (err error) {
		near = p
		if far, err = n.Find(ctx, "server"); err != nil {
			return err
		}
		another = func() (*cluster.Portal, int, error) {
			id, err := start(string(url))
			var p cluster.Portal
			if err == nil {
				err = json.Unmarshal(id, &p)
			}
			if err != nil {
				return nil, 0, err
			}
			return n.Portal(p.ID()), last.PID(), nil
		}
		before := machine()
		for range rounds {
			if m.Run() != 0 {
				return errors.New("a benchmark failed")
			}
			measured.endRound()
		}
		fmt.Printf("\n%s; medians of %d rounds%s\n", before, rounds, map[bool]string{true: ", NOT TO BE QUOTED"}[*quick])
		return measured.print(os.Stdout)
	})
}

// beside measures an operation without Tandem, and then with it.
func beside(b *testing.B, raw, ours func(b *testing.B)) {
	b.Run("with=raw", raw)
	b.Run("with=tandem", ours)
}

// spending returns a function that reports what the benchmark has used in client,
// server and broker since spending was called.
func spending(b *testing.B) (done func()) {
	b.Helper()
	here, there := usedByBoth(b, true)
	broker := usedBy(b, rawBroker, false).Processor
	b.ResetTimer()
	return func() {
		b.StopTimer()
		hereNow, thereNow := usedByBoth(b, false)
		report(b, float64(b.Elapsed())/float64(b.N), "ns/op")
		ends := hereNow.Processor + thereNow.Processor - here.Processor - there.Processor
		report(b, float64(ends)/float64(b.N), "cpu-ns/op")
		report(b, float64(ends+usedBy(b, rawBroker, false).Processor-broker)/float64(b.N), "total-cpu-ns/op")
		report(b, float64(hereNow.Mallocs+thereNow.Mallocs-here.Mallocs-there.Mallocs)/float64(b.N), "mallocs/op")
	}
}

// each calls f repeatedly. f returns the duration to record.
func each(f func() (time.Duration, error)) func(b *testing.B) {
	return func(b *testing.B) {
		done := spending(b)
		took := make([]time.Duration, b.N)
		for i := range took {
			var err error
			if took[i], err = f(); err != nil {
				b.Fatal(err)
			}
		}
		done()
		slices.Sort(took)
		report(b, float64(took[len(took)/2]), "ns/op")
		report(b, float64(took[len(took)*99/100]), "p99-ns/op")
	}
}

// fixed returns n, or 1 if the benchmarks are only tested.
func fixed(n int) int {
	if flag.Lookup("test.benchtime").Value.String() == "1x" {
		return 1
	}
	return n
}

// once keeps package testing from repeating a benchmark that has a fixed size.
func once(b *testing.B) {
	b.Helper()
	for b.Loop() {
	}
}

// timed wraps f in a function that returns its duration.
func timed(f func() error) func() (time.Duration, error) {
	return func() (time.Duration, error) {
		begun := time.Now()
		err := f()
		return time.Since(begun), err
	}
}

func BenchmarkCall(b *testing.B) { beside(b, each(timed(request)), each(timed(call(echo, far)))) }
func BenchmarkOpen(b *testing.B) { beside(b, each(timed(request)), each(timed(open(far)))) }

// From the cancel of a task until Open returns, which is when the task has ended.
func BenchmarkCancel(b *testing.B) {
	beside(b, each(timed(request)), each(func() (time.Duration, error) {
		var begun time.Time
		_, err := hold.Open(context.Background(), far, none, func(ctx context.Context, c *cluster.Parent[cluster.None, cluster.None, cluster.None], _ cluster.None) error {
			begun = time.Now()
			c.Cancel(ctx, nil)
			return nil
		})
		return time.Since(begun), err
	}))
}

// From kill -9 of a server that has been in use until its caller is free: the median of 20.
func BenchmarkKilled(b *testing.B) {
	b.Run("with=tandem", func(b *testing.B) {
		took := make([]float64, fixed(20))
		for i := range took {
			p, pid, err := another()
			for i := 0; i < 200 && err == nil; i++ {
				err = call(echo, p)()
			}
			if err != nil {
				b.Fatal(err)
			}
			var killed time.Time
			_, err = hold.Open(b.Context(), p, none, func(context.Context, *cluster.Parent[cluster.None, cluster.None, cluster.None], cluster.None) error {
				killed = time.Now()
				return syscall.Kill(pid, syscall.SIGKILL)
			})
			took[i] = float64(time.Since(killed))
			if !errors.As(err, new(*cluster.LinkLost)) {
				b.Fatal(err)
			}
		}
		once(b)
		report(b, median(took), "ns/op")
	})
}

// The same if the kill comes one second into the first call to that server: the median of 3.
func BenchmarkKilledFirst(b *testing.B) {
	b.Run("with=tandem", func(b *testing.B) {
		took := make([]float64, fixed(3))
		for i := range took {
			took[i] = float64(killDuringFirstCall(b))
		}
		once(b)
		report(b, median(took), "ns/op")
	})
}

// killDuringFirstCall returns how long the call outlasts the kill. The caller is a new node, because a node that has just
// lost a peer sends more heartbeats than usual.
func killDuringFirstCall(b *testing.B) time.Duration {
	b.Helper()
	p, pid, err := another()
	if err != nil {
		b.Fatal(err)
	}
	n, err := cluster.Start(b.Context(), cluster.Config{Join: conn.ConnectedUrl()})
	if err != nil {
		b.Fatal(err)
	}
	defer n.Close()
	killed := make(chan time.Time, 1)
	kill := time.AfterFunc(time.Second, func() {
		killed <- time.Now()
		_ = syscall.Kill(pid, syscall.SIGKILL) // If this fails, the call times out.
	})
	ctx, cancel := context.WithTimeout(b.Context(), timeout)
	defer cancel()
	if _, err = block.Call(ctx, n.Portal(p.ID()), none); kill.Stop() || !errors.As(err, new(*cluster.LinkLost)) {
		b.Fatal(err)
	}
	return time.Since(<-killed)
}

// One round trip on an open stream.
func BenchmarkPingPong(b *testing.B) {
	beside(b, each(timed(request)), func(b *testing.B) {
		_, err := pingPong.Open(b.Context(), far, none, func(ctx context.Context, c *cluster.Parent[[]byte, []byte, cluster.None], _ cluster.None) error {
			each(timed(func() error {
				if err := c.Send(ctx, value); err != nil {
					return err
				}
				for _, err := range c.All(ctx) {
					return err
				}
				return errors.New("the stream has ended early")
			}))(b)
			return c.CloseSend(ctx)
		})
		if err != nil {
			b.Fatal(err)
		}
	})
}

// Calls by 64 callers at once.
func BenchmarkCallBy64(b *testing.B) {
	by64 := func(f func() error) func(b *testing.B) {
		return func(b *testing.B) {
			defer spending(b)()
			var callers sync.WaitGroup
			for i := range 64 {
				callers.Go(func() {
					for range (b.N + i) / 64 { // Of all callers together, N.
						if err := f(); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			callers.Wait()
		}
	}
	beside(b, by64(request), by64(call(echo, far)))
}

// One message of a stream from the server.
func BenchmarkStream(b *testing.B) {
	beside(b, func(b *testing.B) {
		got, all := 0, make(chan struct{})
		sub, err := conn.Subscribe(rawData, func(*nats.Msg) {
			if got++; got == b.N {
				close(all)
			}
		})
		if err = errors.Join(err, sub.SetPendingLimits(-1, -1), conn.FlushTimeout(timeout)); err != nil {
			b.Fatal(err)
		}
		defer sub.Unsubscribe()
		defer spending(b)()
		if _, err := conn.Request(rawStream, strconv.AppendInt(nil, int64(b.N), 10), timeout); err != nil {
			b.Fatal(err)
		}
		select {
		case <-all:
		case <-time.After(timeout):
			b.Fatalf("not all of %d messages have arrived", b.N)
		}
	}, receive(far))
}

// receive takes a stream from the actor of p.
func receive(p *cluster.Portal) func(b *testing.B) {
	return func(b *testing.B) {
		defer spending(b)()
		got := 0
		_, err := stream.Open(b.Context(), p, b.N, func(ctx context.Context, c *cluster.Parent[cluster.None, []byte, cluster.None], _ cluster.None) error {
			for _, err := range c.All(ctx) {
				if err != nil {
					return err
				}
				got++
			}
			return nil
		})
		if err != nil || got != b.N {
			b.Fatalf("%d messages of %d have arrived: %v", got, b.N, err)
		}
	}
}

// How many bytes an open context takes on each side, the stack of its goroutine included.
func BenchmarkIdle(b *testing.B) {
	b.Run("with=tandem", func(b *testing.B) {
		here, there := usedByBoth(b, true)
		var opened, ended sync.WaitGroup
		opened.Add(b.N)
		end := make(chan struct{})
		moving := make(chan struct{}, 256) // As many are opened, or canceled, at once.
		for range b.N {
			moving <- struct{}{}
			ended.Go(func() {
				up := sync.OnceFunc(opened.Done)
				defer up()
				_, err := hold.Open(b.Context(), far, none, func(ctx context.Context, c *cluster.Parent[cluster.None, cluster.None, cluster.None], _ cluster.None) error {
					<-moving
					up()
					<-end
					moving <- struct{}{}
					c.Cancel(ctx, nil)
					return nil
				})
				<-moving
				if err != nil {
					b.Error(err)
				}
			})
		}
		opened.Wait()
		hereNow, thereNow := usedByBoth(b, true)
		close(end)
		ended.Wait()
		report(b, float64(hereNow.Memory-here.Memory)/float64(b.N), "opener-B/op")
		report(b, float64(thereNow.Memory-there.Memory)/float64(b.N), "server-B/op")
		b.ReportMetric(0, "ns/op") // The time is meaningless here.
	})
}

// How many bytes an actor with one endpoint takes on its node while nobody calls it: the mean of 10,000.
func BenchmarkIdleActor(b *testing.B) {
	b.Run("with=tandem", func(b *testing.B) {
		n, err := cluster.Start(b.Context(), cluster.Config{Join: conn.ConnectedUrl(), CancelGrace: timeout})
		if err != nil {
			b.Fatal(err)
		}
		defer n.Close()
		actors, before := fixed(10_000), used(true)
		for i := range actors {
			if _, err := n.Spawn(b.Context(), "idle-"+strconv.Itoa(i), echo.Serve(same)); err != nil {
				b.Fatal(err)
			}
		}
		once(b)
		report(b, float64(used(true).Memory-before.Memory)/float64(actors), "server-B/op")
		b.ReportMetric(0, "ns/op") // The time is meaningless here.
	})
}

// The same within a node, beside plain Go.
func BenchmarkLocalCall(b *testing.B) {
	beside(b, each(timed(roundTrip(b))), each(timed(call(echo, near))))
}

func BenchmarkLocalInline(b *testing.B) {
	beside(b, each(timed(roundTrip(b))), each(timed(call(inline, near))))
}

func BenchmarkLocalOpen(b *testing.B) {
	h := startByHand(b)
	beside(b, each(timed(h.open)), each(timed(open(near))))
}

func BenchmarkLocalStream(b *testing.B) { b.Run("with=tandem", receive(near)) }
