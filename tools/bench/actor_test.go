//go:build unix

package bench

import (
	"context"
	"encoding/json"
	"errors"
	"runtime"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
)

// value is what is sent: 128 bytes.
var value = make([]byte, 128)

var none cluster.None

// What the actor offers.
const (
	echo     = cluster.Func[[]byte, []byte]("echo")
	inline   = cluster.Func[[]byte, []byte]("inline")
	block    = cluster.Func[cluster.None, cluster.None]("block")
	brief    = cluster.Task[cluster.None, cluster.None, cluster.None, cluster.None, cluster.None]("brief")
	hold     = cluster.Task[cluster.None, cluster.None, cluster.None, cluster.None, cluster.None]("hold")
	pingPong = cluster.Task[cluster.None, cluster.None, []byte, []byte, cluster.None]("ping-pong")
	stream   = cluster.Task[int, cluster.None, cluster.None, []byte, cluster.None]("stream")
)

// The subjects on which the server answers with nats.go alone.
const (
	rawEcho   = "raw.echo"
	rawStream = "raw.stream" // requests a number of messages on rawData
	rawData   = "raw.data"
	rawUsed   = "raw.used"   // requests the server's usage; with a payload, after a GC
	rawBroker = "raw.broker" // requests the broker's usage
)

// serve is the main function of the other processes: of the broker, if there is no
// task, or of the server, whose task is the broker's URL.
func serve() error {
	ctx := context.Background()
	url, answer, err := process.Task()
	if err != nil {
		return err
	}
	if len(url) == 0 {
		return serveBroker(ctx, answer)
	}
	return withActor(ctx, string(url), "server", func(_ *cluster.Node, p *cluster.Portal) error {
		conn, err := nats.Connect(string(url))
		if err != nil {
			return err
		}
		for subject, serve := range map[string]nats.MsgHandler{
			rawEcho:   func(m *nats.Msg) { _ = m.Respond(m.Data) }, // Else the client times out.
			rawStream: func(m *nats.Msg) { publish(conn, m) },
			rawUsed: func(m *nats.Msg) {
				text, _ := json.Marshal(used(len(m.Data) > 0)) // Numbers.
				_ = m.Respond(text)
			},
		} {
			if _, err := conn.Subscribe(subject, serve); err != nil {
				return err
			}
		}
		id, err := json.Marshal(p)
		if err := errors.Join(err, conn.FlushTimeout(timeout), answer(id)); err != nil {
			return err
		}
		select {} // Until the client ends this process.
	})
}

// publish sends as many messages as m says.
func publish(conn *nats.Conn, m *nats.Msg) {
	n, err := strconv.Atoi(string(m.Data))
	for i := 0; i < n && err == nil; i++ {
		err = conn.Publish(rawData, value)
	}
	if err == nil && conn.FlushTimeout(timeout) == nil {
		_ = m.Respond(nil)
	}
}

// serveBroker runs the broker and a registrar.
func serveBroker(ctx context.Context, answer func([]byte) error) error {
	b, err := broker.Start(ctx, broker.Config{})
	if err != nil {
		return err
	}
	bus, err := transport.Dial(ctx, transport.DialConfig{URL: b.URL(), Name: "registrar"})
	if err != nil {
		return err
	}
	if _, err = discovery.NewRegistrar(ctx, discovery.RegistrarConfig{Name: "bench", Bus: bus}); err != nil {
		return err
	}
	if _, err = lease.Serve(lease.ServerConfig{Name: "bench", Bus: bus, Realm: identity.DefaultRealm, Fresh: true}); err != nil {
		return err
	}
	_, err = bus.Subscribe(rawBroker, "", func(_, reply string, _ []byte) {
		text, _ := json.Marshal(used(false)) // Numbers.
		_ = bus.Publish(reply, "", text)     // Else the client times out.
	})
	if err := errors.Join(err, bus.Flush(ctx), answer([]byte(b.URL()))); err != nil {
		return err
	}
	select {}
}

// withActor runs body with a node that has an actor, both of that name.
func withActor(ctx context.Context, url, name string, body func(n *cluster.Node, p *cluster.Portal) error) (err error) {
	n, err := cluster.Start(ctx, cluster.Config{
		Name: name, Join: url, MaxTasks: 200_000, OpenTimeout: timeout, CancelGrace: timeout,
		Buffer: cluster.Buffer{Size: 1 << 16, Overrun: cluster.OverrunBlocks}, // A sender that is further ahead waits.
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.Close()) }()
	p, err := n.Spawn(ctx, name,
		echo.Serve(same),
		inline.Serve(same).Inline(),
		block.Serve(func(ctx context.Context, _ cluster.None) (cluster.None, error) {
			<-ctx.Done()
			return none, ctx.Err()
		}),
		serveLoad(),
		serveListen(n),
		serveTally(),
		unrelated.Serve(serveUnrelated),
		brief.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, cluster.None], _ cluster.None) (cluster.None, error) {
			return none, c.Started(ctx, none)
		}),
		hold.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, cluster.None], _ cluster.None) (cluster.None, error) {
			if err := c.Started(ctx, none); err != nil {
				return none, err
			}
			<-ctx.Done()
			return none, ctx.Err()
		}),
		pingPong.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, []byte, []byte], _ cluster.None) (cluster.None, error) {
			err := c.Started(ctx, none)
			for v, failure := range c.All(ctx) {
				if err = errors.Join(err, failure, c.Send(ctx, v)); err != nil {
					break
				}
			}
			return none, err
		}),
		stream.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, []byte], n int) (cluster.None, error) {
			err := c.Started(ctx, none)
			for i := 0; i < n && err == nil; i++ {
				err = c.Send(ctx, value)
			}
			return none, err
		}))
	if err != nil {
		return err
	}
	return body(n, p)
}

func same(_ context.Context, v []byte) ([]byte, error) { return v, nil }

func request() error {
	m, err := conn.Request(rawEcho, value, timeout)
	if err == nil && len(m.Data) != len(value) {
		err = errors.New("the echo is of another size")
	}
	return err
}

func call(f cluster.Func[[]byte, []byte], p *cluster.Portal) func() error {
	return func() error {
		v, err := f.Call(context.Background(), p, value)
		if err == nil && len(v) != len(value) {
			err = errors.New("the echo is of another size")
		}
		return err
	}
}

func open(p *cluster.Portal) func() error {
	return func() error {
		_, err := brief.Open(context.Background(), p, none, func(context.Context, *cluster.Parent[cluster.None, cluster.None, cluster.None], cluster.None) error {
			return nil
		})
		return err
	}
}

// A usage holds the resources that a process has used so far, and its current memory.
type usage struct {
	Processor time.Duration
	Mallocs   uint64
	Memory    int64 // Heap and stacks.
}

// used returns the usage of this process. If settle is set, it runs the garbage collector first.
func used(settle bool) usage {
	if settle {
		runtime.GC() // The first one only begins to empty pools.
		runtime.GC()
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		panic("BUG: " + err.Error())
	}
	return usage{time.Duration(r.Utime.Nano() + r.Stime.Nano()), m.Mallocs, int64(m.HeapAlloc + m.StackInuse)}
}

// usedByBoth returns what the client and the server have used.
func usedByBoth(b *testing.B, settle bool) (here, there usage) {
	b.Helper()
	there = usedBy(b, rawUsed, settle)
	return used(settle), there
}

// usedBy asks the process that answers on subject what it has used.
func usedBy(b *testing.B, subject string, settle bool) (there usage) {
	b.Helper()
	var ask []byte
	if settle {
		ask = []byte("settle")
	}
	m, err := conn.Request(subject, ask, timeout)
	if err == nil {
		err = json.Unmarshal(m.Data, &there)
	}
	if err != nil {
		b.Fatal(err)
	}
	return there
}

// byHand is the baseline for local tasks: the code that a careful program would write without Tandem. It runs a task
// on its own goroutine, ends the task's ctx with the opener's, and requires a first value in time. Other processes
// cannot find, see or cancel such a task.
type byHand chan handTask

type handTask struct {
	ctx     context.Context
	started chan struct{}
	result  chan []byte
}

// startByHand starts what runs the tasks until the benchmark ends.
func startByHand(b *testing.B) byHand {
	h := make(byHand, 1)
	b.Cleanup(func() { close(h) })
	go func() {
		for t := range h {
			ctx, stop := context.WithCancelCause(t.ctx)
			t.started <- struct{}{}
			if ctx.Err() == nil {
				t.result <- value
			}
			stop(nil)
		}
	}()
	return h
}

func (h byHand) open() error {
	ctx, stop := context.WithCancelCause(context.Background())
	defer stop(nil)
	t := handTask{ctx, make(chan struct{}, 1), make(chan []byte, 1)}
	h <- t
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-t.started:
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-timer.C:
		return errors.New("not started in time")
	}
	select {
	case <-t.result:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// roundTrip returns a function that sends a value to another goroutine, and gets it back on a second channel.
func roundTrip(b *testing.B) func() error {
	to, fro := make(chan []byte), make(chan []byte)
	b.Cleanup(func() { close(to) })
	go func() {
		for v := range to {
			fro <- v
		}
	}()
	return func() error {
		to <- value
		<-fro
		return nil
	}
}
