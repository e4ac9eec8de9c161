package history_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
	"github.com/tandem-actors/tandem/transport"
)

// A countingBus counts the messages that it delivers.
type countingBus struct {
	*transport.MemoryBus
	*counts
}

// counts are the messages that all processes have received.
type counts struct {
	periodic atomic.Int64 // Heartbeats, and the polls of the journal.
	others   atomic.Int64
}

func (b countingBus) Subscribe(subject, queue string, handle func(subject, reply string, data []byte)) (func(), error) {
	return b.MemoryBus.Subscribe(subject, queue, func(subject, reply string, data []byte) {
		isPoll := strings.HasSuffix(subject, ".default.events") || strings.Contains(subject, ".default.events.") && len(data) < 64
		if isPoll || strings.Contains(subject, ".reg.log.") && reply == "" {
			b.periodic.Add(1)
		} else {
			b.others.Add(1)
		}
		handle(subject, reply, data)
	})
}

func (b countingBus) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	answer, err := b.MemoryBus.Request(ctx, subject, data)
	if err == nil {
		b.others.Add(1)
	}
	return answer, err
}

// A fleet is a registrar and whole nodes in virtual time. Each node keeps runs.
type fleet struct {
	*testing.T
	counts
	memory *transport.Memory
}

func (f *fleet) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fleet) attach() countingBus {
	bus := f.memory.Attach()
	f.Cleanup(func() { _ = bus.Close() })
	return countingBus{bus, &f.counts}
}

// startRegistrar starts the parts of a registrar, as package daemon does, and returns their bus.
func (f *fleet) startRegistrar() countingBus {
	bus := f.attach()
	r, err := discovery.NewRegistrar(f.Context(), discovery.RegistrarConfig{Bus: bus, Fresh: true})
	f.must(err)
	f.Cleanup(func() { _ = r.Close(context.Background()) })
	h := history.Open(history.Config{
		Store: store.Config{Dir: f.TempDir()}, Bus: bus, Self: history.Registrar{Name: "r", ID: identity.New()},
		Actors: func(func(identity.ActorID) bool) []identity.ActorID { return nil },
		Group:  func() history.Group { return history.Group{Size: 1, IsReady: true} },
		Nodes: func() (map[identity.NodeID]bool, error) {
			isAlive := make(map[identity.NodeID]bool)
			for _, n := range r.Nodes() {
				isAlive[n.Node] = n.State != discovery.StateEvicted
			}
			return isAlive, nil
		},
	})
	f.Cleanup(func() { _ = h.Close() })
	c, err := journal.Collect(journal.CollectorConfig{Bus: bus, History: h})
	f.must(err)
	f.Cleanup(c.Close)
	f.must(h.Serve(c))
	stop, err := (&journal.Locator{Bus: bus, Match: r.Match, Collector: c}).Serve()
	f.must(err)
	f.Cleanup(stop)
	return bus
}

const (
	sleepTask = cluster.Task[cluster.None, cluster.None, cluster.None, cluster.None, cluster.None]("task")
	sleepFunc = cluster.Func[cluster.None, cluster.None]("func")
)

type sleepParent = cluster.Parent[cluster.None, cluster.None, cluster.None]

func (f *fleet) start(name string) *cluster.Node {
	n, err := cluster.Start(f.Context(), cluster.Config{Name: name, Bus: f.attach()})
	f.must(err)
	f.Cleanup(func() { _ = n.Close() })
	return n
}

// startWorker starts a node with the actor job, whose endpoints wait for their cancel.
func (f *fleet) startWorker(name string) *cluster.Node {
	n := f.start(name)
	m, err := manager.New(n, manager.Limits{}, slog.New(slog.DiscardHandler))
	f.must(err)
	f.Cleanup(func() {
		m.Stop(context.Canceled)
		_ = n.Close()
		m.Wait()
	})
	_, err = n.Spawn(f.Context(), "job",
		sleepTask.Serve(func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, cluster.None], none cluster.None) (cluster.None, error) {
			_ = c.Started(ctx, none)
			<-ctx.Done()
			return none, ctx.Err()
		}),
		sleepFunc.Serve(func(ctx context.Context, none cluster.None) (cluster.None, error) {
			<-ctx.Done()
			return none, ctx.Err()
		}))
	f.must(err)
	return n
}

// count logs how many messages do causes within a span, and fails if they are more than limit.
func (f *fleet) count(what string, span time.Duration, limit int, do func()) {
	f.Helper()
	synctest.Wait()
	before := f.others.Load()
	do()
	time.Sleep(span)
	synctest.Wait()
	n := int(f.others.Load() - before)
	f.Logf("%6d %s", n, what)
	if n > limit {
		f.Errorf("%s: %d messages, want at most %d", what, n, limit)
	}
}

// few bounds the messages for what must not depend on the size of the cluster. It is less than a question to each
// node of the smallest cluster would take.
const few = 60

// A join, and a cancel by the whole id of running work, take a few messages in a cluster of any size.
func TestScale(t *testing.T) {
	measureFleet(t, 40)
}

func TestLongScale(t *testing.T) {
	measureFleet(t, 200*testkit.Long(t))
}

func measureFleet(t *testing.T, size int) {
	sim.Bubble(t, func(t *testing.T) { (&fleet{T: t, memory: transport.NewMemory()}).measure(size) })
}

func (f *fleet) measure(size int) {
	defer f.startRegistrar().Kill() // Otherwise it would tell every node about the end of every other.
	for i := range size {
		f.startWorker(fmt.Sprint("n", i))
	}
	gateway := f.start("gateway")
	operator := f.start("operator")
	time.Sleep(2 * time.Second)
	var workers []*cluster.Portal
	f.count("for a caller to learn all actors of the name", 0, few, func() {
		var err error
		if workers, err = gateway.QueryAll(f.Context(), "job"); err != nil || len(workers) != size {
			f.Fatalf("the caller knows %d of %d actors: %v", len(workers), size, err)
		}
	})
	before := f.periodic.Load()
	f.count("in 30 idle seconds, besides heartbeats and polls", 30*time.Second, few, func() {})
	f.Logf("%6.2f heartbeats and polls for each node and second", float64(f.periodic.Load()-before)/30/float64(size+2))

	var late *cluster.Node
	f.count("for a join", 2*time.Second, few, func() { late = f.startWorker("late") })
	if all, err := gateway.QueryAll(f.Context(), "job"); err != nil || len(all) != size+1 {
		f.Errorf("after a join, the caller knows %d of %d actors: %v", len(all), size+1, err)
	}
	f.measureCancels(size, gateway, operator, workers)
	f.count("for a command to join and leave", time.Second, min(size, 128)+few, func() { f.must(f.start("command").Close()) })
	f.count("for a node with actors to leave", time.Second, size+few, func() { f.must(late.Close()) })
}

func (f *fleet) measureCancels(size int, gateway, operator *cluster.Node, workers []*cluster.Portal) {
	var work sync.WaitGroup
	defer work.Wait()
	within, stop := context.WithCancel(f.Context())
	defer stop()
	// request starts a request at the gateway, with a context for each of do.
	request := func(do ...func(ctx context.Context)) identity.UUID {
		id := identity.New()
		ctx, end, err := gateway.Internal(door.Key{}).BeginRequest(within, "ann", id)
		f.must(err)
		work.Go(func() {
			defer end()
			var contexts sync.WaitGroup
			for _, open := range do {
				contexts.Go(func() { open(ctx) })
			}
			contexts.Wait()
		})
		time.Sleep(time.Second)
		return id
	}
	task := func(ctx context.Context) {
		_, _ = sleepTask.Open(ctx, workers[0], cluster.None{}, func(ctx context.Context, c *sleepParent, _ cluster.None) error {
			_, err := c.Result(ctx)
			return err
		})
	}
	call := func(ctx context.Context) { _, _ = sleepFunc.Call(ctx, workers[1], cluster.None{}) }
	cancel := func(what string, limit int, id string, targets int) {
		f.Helper()
		f.count("to cancel "+what, 100*time.Millisecond, limit, func() {
			if stopped, err := operator.StopID(f.Context(), id, nil); len(stopped) != targets || err != nil && !errors.Is(err, cluster.ErrNotFound) {
				f.Errorf("%s: stopped %v, want %d targets: %v", what, stopped, targets, err)
			}
		})
	}
	all := 2*size + few
	cancel("a job", few, request(task).String(), 1)
	cancel("a job that waits", few, request(func(ctx context.Context) { <-ctx.Done() }).String(), 1)
	cancel("a call, which has no event", few, request(call).String(), 1)
	cancel("a request with contexts on two nodes", few, request(task, call).String(), 2)
	cancel("a job by the last digits of its id", all, journal.Short(request(task)), 1)
	cancel("an id that does not exist", all, identity.New().String(), 0)

	client, id := runs.Client{Node: operator}, request(task).String()
	f.count("to learn that a job is no run, as node cancel does first", 0, few, func() {
		if list, err := client.List(f.Context(), journal.RunQuery{ID: id, Limit: 2}); err != nil || len(list.Runs) > 0 || list.Doubt != "" {
			f.Errorf("runs with the id of a job: %+v, %v", list, err)
		}
	})
	run, err := runs.Starter{Node: gateway}.Start(gateway.Internal(door.Key{}).As(f.Context(), "ann", identity.New()), workers[2], job.Spec{Endpoint: "task", Unattended: time.Hour})
	f.must(err)
	time.Sleep(time.Second)
	f.count("to cancel a run by the last digits of its id", 100*time.Millisecond, few, func() {
		found, err := client.Find(f.Context(), journal.Short(run.ID))
		f.must(err)
		if run, err = client.Cancel(f.Context(), found, ""); err != nil || run.State != journal.RunCanceled {
			f.Errorf("the run is %s: %v", run.State, err)
		}
	})
	cancel("an actor", few, workers[2].ID().UUID.String(), 1)
}
