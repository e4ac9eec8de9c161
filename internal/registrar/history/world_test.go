package history

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/transport"
)

// A world has registrars and nodes on a bus in memory, in virtual time. Its registry is always right.
type world struct {
	*testing.T
	memory *transport.Memory

	mu         sync.Mutex // Guards what follows.
	registrars map[string]*registrar
	size       int
	stores     map[string]store.Config // Of the registrars that start, except for the directory.
	nodes      map[identity.NodeID]bool

	hasQueue  bool          // Registrars run their dispatchers.
	configure func(*Config) // Unless it is nil, it completes the configuration of each registrar.
}

// inWorld runs test with three registrars, r0 to r2, that have caught up with each other.
func inWorld(t *testing.T, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, memory: transport.NewMemory(), registrars: make(map[string]*registrar), size: 3, hasQueue: true, nodes: make(map[identity.NodeID]bool)}
		for i := range w.size {
			w.registrar(fmt.Sprint("r", i), "")
		}
		w.pass(5 * time.Second)
		test(w)
	})
}

// pass lets time pass.
func (*world) pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (w *world) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

type registrar struct {
	*History
	bus  *transport.MemoryBus
	stop func()
}

// registrar starts a registrar with that state directory, in place of any with its name.
func (w *world) registrar(name, dir string) *registrar {
	if old := w.named(name); old != nil {
		old.stop()
	}
	r, cfg := &registrar{bus: w.memory.Attach()}, w.stores[name]
	cfg.Dir = dir
	config := Config{
		Store: cfg, Bus: r.bus, Self: Registrar{Name: name, ID: identity.New()},
		Nodes: func() (map[identity.NodeID]bool, error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			return maps.Clone(w.nodes), nil
		},
		Group: func() Group {
			w.mu.Lock()
			defer w.mu.Unlock()
			g := Group{Size: w.size, IsReady: true}
			for _, other := range slices.Sorted(maps.Keys(w.registrars)) {
				if other != name {
					g.Others = append(g.Others, w.registrars[other].cfg.Self)
				}
			}
			return g
		},
	}
	if w.hasQueue {
		config.Actors = func(func(identity.ActorID) bool) []identity.ActorID { return nil }
	}
	if w.configure != nil {
		w.configure(&config)
	}
	r.History = Open(config)
	c, err := journal.Collect(journal.CollectorConfig{Bus: r.bus, History: r.History})
	w.check(err)
	w.check(r.Serve(c))
	r.stop = sync.OnceFunc(func() {
		w.mu.Lock()
		delete(w.registrars, name)
		w.mu.Unlock()
		r.bus.Kill()
		c.Close()
		r.Close()
		r.bus.Close()
	})
	w.Cleanup(r.stop)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.registrars[name] = r
	return r
}

// replace starts a registrar without a state directory, and waits until it is ready.
func (w *world) replace(name string) *registrar {
	r := w.registrar(name, "")
	for end := time.Now().Add(time.Minute); r.Ready() != nil; w.pass(100 * time.Millisecond) {
		if time.Now().After(end) {
			w.Fatal(r.Ready())
		}
	}
	return r
}

// has reports whether r finds the entry with that id.
func (r *registrar) has(id identity.UUID) bool {
	e, _ := r.get(id, false)
	return e != nil
}

func (w *world) named(name string) *registrar {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.registrars[name]
}

// A keeper is a node that keeps runs.
type keeper struct {
	*journal.Node
	id   identity.NodeID
	bus  *transport.MemoryBus
	kill func()

	mu      sync.Mutex // Guards what follows.
	runs    map[identity.UUID]journal.Run
	asked   int
	cancels []journal.KeptCancel
}

func (w *world) node(name string) *keeper {
	k := &keeper{id: identity.NodeID{Name: name, UUID: identity.New()}, bus: w.memory.Attach(), runs: make(map[identity.UUID]journal.Run)}
	k.Node = journal.NewNode(k.id)
	w.check(k.Serve(k.bus, "", nothingRuns))
	k.KeepRuns(k)
	ctx, stop := context.WithCancel(context.Background())
	var publishing sync.WaitGroup
	publishing.Go(func() { k.Publish(ctx) })
	k.kill = sync.OnceFunc(func() {
		k.bus.Kill()
		stop()
		publishing.Wait()
		k.bus.Close()
		w.setAlive(k, false)
	})
	w.Cleanup(k.kill)
	w.setAlive(k, true)
	return k
}

func (w *world) setAlive(k *keeper, isAlive bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes[k.id] = isAlive
}

func (k *keeper) Runs() []journal.Run {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.asked++
	return slices.Collect(maps.Values(k.runs))
}

func (*keeper) Output(identity.UUID, int) []byte { return nil }
func (*keeper) TakesQueued() bool                { return false }

func (k *keeper) RunsWith(ids []identity.UUID) []journal.Run {
	return slices.DeleteFunc(k.Runs(), func(r journal.Run) bool { return !slices.Contains(ids, r.ID) })
}

func (k *keeper) TakeCancels(cancels []journal.KeptCancel) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.cancels = append(k.cancels, cancels...)
}

// taken returns the cancels that the node has got since the last call.
func (k *keeper) taken() (cancels []journal.KeptCancel) {
	k.mu.Lock()
	defer k.mu.Unlock()
	cancels, k.cancels = k.cancels, nil
	return cancels
}

// timesAsked returns how often registrars have asked for the runs.
func (k *keeper) timesAsked() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.asked
}

// keep gives the node a run, without a report.
func (k *keeper) keep(r journal.Run) journal.Run {
	k.mu.Lock()
	defer k.mu.Unlock()
	r.Node = k.id
	r.Kept = true
	r.By = "alice"
	k.runs[r.ID] = r
	return r
}

// run gives the node a run in that state, and reports it.
func (k *keeper) run(state string) identity.UUID {
	r := k.keep(journal.Run{ID: identity.New(), State: state, Since: time.Now()})
	r.Summary = "secret"
	k.Report(journal.RunRecord{Run: r, Args: []byte(`"secret"`), Result: []byte("42")})
	return r.ID
}

// stateAt returns the state of a run as a registrar finds it by the end of its id, or the doubt about it.
func stateAt(r *registrar, id identity.UUID) string {
	list := r.Page(journal.RunQuery{ID: journal.Short(id), Limit: 2})
	if len(list.Runs) == 1 {
		return list.Runs[0].State
	}
	return list.Doubt
}

// took returns how much virtual time f takes.
func took(f func()) time.Duration {
	start := time.Now()
	f()
	return time.Since(start)
}

func nothingRuns(int, work.Filter) ([]journal.Event, int) { return nil, 0 }
