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
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/job/queue"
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

// A keeper is a node that keeps runs. It answers the dispatcher as a manager does, but cancels nothing.
type keeper struct {
	*journal.Node
	world *world
	id    identity.NodeID
	bus   *transport.MemoryBus
	kill  func()

	dispatcher *queue.Client
	notices    chan queue.Notice
	session    queue.Session // Only the goroutine that takes the notices uses it.

	mu      sync.Mutex // Guards what follows.
	runs    map[identity.UUID]journal.Run
	isTold  map[identity.UUID]bool // The dispatcher has confirmed a fact about the run.
	asked   int
	cancels []queue.Cancel
}

func (w *world) node(name string) *keeper {
	k := &keeper{world: w, id: identity.NodeID{Name: name, UUID: identity.New()}, bus: w.memory.Attach(), runs: make(map[identity.UUID]journal.Run)}
	k.isTold = make(map[identity.UUID]bool)
	k.Node = journal.NewNode(k.id)
	w.check(k.Serve(k.bus, "", nothingRuns))
	k.KeepRuns(k)
	ctx, stop := context.WithCancel(context.Background())
	var publishing sync.WaitGroup
	publishing.Go(func() { k.Publish(ctx) })
	k.dispatcher, k.notices = queue.ClientOf(k.Node), make(chan queue.Notice, 16)
	_, err := k.bus.Subscribe(queue.NoticeSubject("", k.id.UUID), "", func(_, _ string, data []byte) {
		var n queue.Notice
		if queue.Unmarshal(data, &n) == nil {
			chans.TrySend(k.notices, n)
		}
	})
	w.check(err)
	publishing.Go(func() { k.takeNotices(ctx) })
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

func (k *keeper) takeNotices(ctx context.Context) {
	for {
		select {
		case n := <-k.notices:
			k.answer(ctx, &n)
		case <-ctx.Done():
			return
		}
	}
}

// answer returns the runs that the node lacks, and says in a new session which ones work.
func (k *keeper) answer(ctx context.Context, n *queue.Notice) {
	k.takeCancels(n.Cancels)
	x := queue.Exchange{Node: k.id, Seen: new(queue.Position)}
	runs := k.copyRuns()
	for _, r := range n.Expected {
		if _, isKept := runs[r.Run]; !isKept {
			x.Returned = append(x.Returned, queue.Return{Run: r.Run, Version: r.Version, IsMissing: true})
		}
	}
	if !n.AsksPosition && x.Returned == nil {
		return
	}
	a, err := k.dispatcher.Try(ctx, &x)
	if err != nil || a.Session == k.session {
		return
	}
	k.session, x.Returned = a.Session, nil
	for _, r := range k.copyRuns() {
		if r.State == journal.RunRunning && !k.isUntold(r.ID) {
			x.States = append(x.States, journal.RunRecord{Run: r})
		}
	}
	a, _ = k.dispatcher.Try(ctx, &x)
	k.takeCancels(a.Cancels)
}

func (k *keeper) copyRuns() map[identity.UUID]journal.Run {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.runs)
}

func (k *keeper) isUntold(id identity.UUID) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return !k.isTold[id]
}

func (k *keeper) takeCancels(cancels []queue.Cancel) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.cancels = append(k.cancels, cancels...)
}

// taken returns the cancels that the node has got since the last call.
func (k *keeper) taken() (cancels []queue.Cancel) {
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
	k.report(journal.RunRecord{Run: r, Args: []byte(`"secret"`), Result: []byte("42")})
	return r.ID
}

// forget takes a run from the node, without a report.
func (k *keeper) forget(id identity.UUID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.runs, id)
}

// report has the dispatcher store a record of the node.
func (k *keeper) report(r journal.RunRecord) {
	k.world.Helper()
	k.world.check(k.tryReport(r))
}

func (k *keeper) tryReport(r journal.RunRecord) error {
	a, err := k.dispatcher.Ask(k.world.Context(), requestWith(r))
	k.takeCancels(a.Cancels)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.isTold[r.Run.ID] = err == nil
	return err
}

// requestWith returns the request in which a node tells the dispatcher about r.
func requestWith(r journal.RunRecord) queue.Request {
	switch {
	case r.Run.State == journal.RunQueued:
		return &queue.Add{Way: queue.AtNode, Record: r}
	case r.Run.IsOver():
		return &queue.Exchange{Node: r.Run.Node, Ended: []journal.RunRecord{r}}
	}
	return &queue.Exchange{Node: r.Run.Node, States: []journal.RunRecord{r}}
}

// replaceLeader begins a new leader term, in which the dispatcher loads the store again.
func (w *world) replaceLeader() {
	for _, name := range names {
		if r := w.named(name); r != nil && r.isLeader() {
			w.replace(name)
			return
		}
	}
	w.Fatal("no registrar leads")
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
