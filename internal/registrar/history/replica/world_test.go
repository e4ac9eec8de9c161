package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/finding/findingtest"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/transport"
)

// A world has registrars on a bus in memory, in virtual time. Its gossip knows who runs.
type world struct {
	*testing.T
	memory *transport.Memory
	file   store.Config // Of the registrars that start, except for the directory.

	mu     sync.Mutex // Guards what follows.
	alive  []*registrar
	voters int
	apart  map[*registrar]bool // Gossip is split between these and the rest.
}

type registrar struct {
	*Store
	bus      *transport.MemoryBus
	stop     func()
	diskHold atomic.Pointer[chan struct{}] // Writes wait until it is closed.
}

// A narrowBus takes only small messages.
type narrowBus struct{ *transport.MemoryBus }

func (narrowBus) MaxPayload() int { return 64 << 10 }

func (b narrowBus) Publish(subject, reply string, data []byte) error {
	if len(data) > b.MaxPayload() {
		return errors.New("too large")
	}
	return b.MemoryBus.Publish(subject, reply, data)
}

// inGroup runs test in parallel with so many registrars, which know their number.
func inGroup(t *testing.T, size int, test func(w *world, r []*registrar)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, memory: transport.NewMemory(), voters: size, apart: make(map[*registrar]bool)}
		var all []*registrar
		for i := range size {
			all = append(all, w.start(fmt.Sprint("r", i), t.TempDir()))
		}
		w.settle()
		test(w, all)
	})
}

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

func (w *world) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) all() (all []*registrar) {
	w.change(func() { all = slices.Clone(w.alive) })
	return all
}

func (w *world) await(what string, is func() bool) {
	w.Helper()
	for end := time.Now().Add(2 * time.Minute); !is(); w.pass(20 * time.Millisecond) {
		if time.Now().After(end) {
			for _, r := range w.all() {
				w.Logf("%+v: %v", r.hello(), r.Status().Problem)
			}
			w.Fatal("never:", what)
		}
	}
}

// settle waits until all registrars are voters of one group that serves.
func (w *world) settle() {
	w.Helper()
	w.await("all are served", func() bool {
		all := w.all()
		return !slices.ContainsFunc(all, func(r *registrar) bool {
			state := r.nodeState()
			return !state.IsVoter() || state.Group != all[0].nodeState().Group || r.Ready() != nil || r.sync(w.Context()) != nil
		})
	})
}

func (w *world) start(name, dir string) *registrar {
	r, file := &registrar{bus: w.memory.Attach()}, w.file
	file.Dir = dir
	file.BeforeWrite = func() {
		if hold := r.diskHold.Load(); hold != nil {
			<-*hold
		}
	}
	r.Store = Open(Config{File: file, Bus: narrowBus{r.bus}, Self: Registrar{name, identity.New()}, Group: func() Group {
		w.mu.Lock()
		defer w.mu.Unlock()
		g := Group{Voters: w.voters, IsReady: true}
		for _, other := range w.alive {
			if other != r && w.apart[other] == w.apart[r] {
				g.Others = append(g.Others, other.cfg.Self)
			}
		}
		g.Size = max(w.voters, len(g.Others)+1)
		return g
	}})
	w.check(r.Serve())
	r.stop = sync.OnceFunc(func() {
		r.Close()
		r.bus.Close()
		w.change(func() { w.alive = slices.DeleteFunc(w.alive, func(other *registrar) bool { return other == r }) })
	})
	w.Cleanup(r.stop)
	w.change(func() { w.alive = append(w.alive, r) })
	return r
}

// crash ends r without a word, and leaves its file as it is at this moment.
func (w *world) crash(r *registrar) {
	r.bus.Kill()
	dir := w.copyOf(r)
	r.stop()
	w.check(os.Rename(filepath.Join(dir, store.FileName), r.path()))
}

func (r *registrar) path() string { return filepath.Join(r.cfg.File.Dir, store.FileName) }

// copyOf returns a directory with a copy of the file of r.
func (w *world) copyOf(r *registrar) string {
	synctest.Wait()
	data, err := os.ReadFile(r.path())
	w.check(err)
	return w.dirWith(data)
}

func (w *world) dirWith(data []byte) string {
	dir := w.TempDir()
	w.check(os.WriteFile(filepath.Join(dir, store.FileName), data, 0o600))
	return dir
}

func (w *world) restart(r *registrar) *registrar {
	r.stop()
	return w.start(r.cfg.Self.Name, r.cfg.File.Dir)
}

// replace starts r again with an empty directory.
func (w *world) replace(r *registrar) *registrar {
	r.stop()
	return w.start(r.cfg.Self.Name, w.TempDir())
}

// isolate cuts some registrars off from the rest.
func (w *world) isolate(some ...*registrar) {
	for _, r := range some {
		for _, other := range w.all() {
			if !slices.Contains(some, other) {
				w.memory.Cut(r.bus, other.bus)
				w.memory.Cut(other.bus, r.bus)
			}
		}
	}
}

func (w *world) heal() {
	for _, a := range w.all() {
		for _, b := range w.all() {
			w.memory.Heal(a.bus, b.bus)
		}
	}
}

// lead returns a leader term, and all registrars with its leader first.
func (w *world) lead() (leaderTerm dispatch.LeaderTerm, all []*registrar) {
	w.Helper()
	w.await("a tenure", func() bool {
		all = w.all()
		for i, r := range all {
			if r.leads() && leaderTerm == nil {
				leaderTerm = w.tryLead(r, time.Second)
				all[0], all[i] = r, all[0]
			}
		}
		return leaderTerm != nil
	})
	return leaderTerm, all
}

func (w *world) tryLead(r *registrar, wait time.Duration) dispatch.LeaderTerm {
	ctx, stop := context.WithTimeout(w.Context(), wait)
	defer stop()
	leaderTerm, _ := r.Lead(ctx)
	return leaderTerm
}

// commit commits entries in a new leader term, and returns all registrars with its leader first.
func (w *world) commit(entries ...*store.Entry) []*registrar {
	w.Helper()
	leaderTerm, all := w.lead()
	defer leaderTerm.Close()
	w.check(leaderTerm.Commit(w.Context(), entries))
	return all
}

// want waits for a group, and checks where a run is at all registrars.
func (w *world) want(run *store.Entry, location string) {
	w.Helper()
	w.settle()
	for _, r := range w.all() {
		if got := locationOf(r.file.Get(run.ID())); got != location {
			w.Errorf("%s has the run as %q, want %q", r.cfg.Self.Name, got, location)
		}
	}
}

// locationOf returns "none", "held", "waiting", or the name of the node of a run.
func locationOf(e *store.Entry) string {
	switch {
	case e == nil:
		return "none"
	case e.Restored:
		return "held"
	}
	return cmp.Or(e.Record.Run.Node.Name, "waiting")
}

func waitingRun() *store.Entry {
	id, now := identity.New(), store.FirstID(time.Now())
	copy(id[:6], now[:]) // New ids are never older than those of other bubbles.
	run := journal.Run{ID: id, By: "alice", State: journal.RunQueued, Since: time.Now(), Stored: true}
	return &store.Entry{Record: &journal.RunRecord{Run: run}, Source: store.FromReport, Waiting: &queue.Waiting{Request: []byte("secret")}}
}

// moved returns the next version of the run e, which is at a node with that name.
func moved(e *store.Entry, node string) *store.Entry {
	next, r := *e, *e.Record
	next.Record = &r
	r.Run.Node = identity.NodeID{Name: node, UUID: identity.New()}
	r.Run.Moves++
	return &next
}

func ended(e *store.Entry) *store.Entry {
	e = moved(e, "ended")
	e.Record.Run.State = journal.RunOK
	return e
}

func entries(all ...*store.Entry) []*store.Entry { return all }

// holdDisk lets r write nothing until release is called.
func (w *world) holdDisk(r *registrar) (release func()) {
	released := make(chan struct{})
	r.diskHold.Store(&released)
	w.pass(0)
	release = sync.OnceFunc(func() { close(released) })
	w.Cleanup(release)
	return release
}

func (w *world) wantProblem(r *registrar, text string, isWarning bool) {
	w.Helper()
	w.await("the problem: "+text, func() bool {
		status := r.Status()
		findingtest.Check(w, status.Problem)
		return strings.Contains(fmt.Sprint(status.Problem), text) && status.IsWarning == isWarning
	})
}
