package shutdown

import (
	"cmp"
	"log/slog"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/actor/stacks"
)

// Abandoned tracks the goroutines of a node that ignored their cancel and still run. Go cannot stop a
// goroutine, so there is no bound on their number. They hold nothing that the node needs.
type Abandoned struct {
	log   *slog.Logger
	every time.Duration // How long Report collects goroutines before it logs them.

	mu       sync.Mutex                      // Guards what follows.
	left     map[stacks.Label]*fault.TooSlow // The goroutines that still run, each with the error that reports it.
	unlogged []Goroutine                     // Those that are not logged yet.
}

// A Goroutine describes an abandoned goroutine for the log.
type Goroutine struct {
	Label    stacks.Label   // Finds its stack.
	Slow     *fault.TooSlow // Names its actor and the grace period that it exceeded.
	Endpoint string         // Empty if it is a task of a nursery.
}

// Init sets where abandoned goroutines are logged, and how soon.
func (a *Abandoned) Init(log *slog.Logger, every time.Duration) { a.log, a.every = log, every }

// Add records that the goroutine with that label was abandoned. slow is what Errors returns for it. Add logs nothing;
// see Report.
func (a *Abandoned) Add(label stacks.Label, slow *fault.TooSlow) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.left == nil {
		a.left = make(map[stacks.Label]*fault.TooSlow)
	}
	a.left[label] = slow
}

// Remove records that an abandoned goroutine has ended after all.
func (a *Abandoned) Remove(label stacks.Label) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.left, label)
}

// Errors returns the errors of the abandoned goroutines that still run. Those with the same actor and grace period
// share one error.
func (a *Abandoned) Errors() (errs []error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	var f Failures
	for _, slow := range a.left {
		f.Add(slow)
	}
	return f.errs
}

// Len returns how many abandoned goroutines still run.
func (a *Abandoned) Len() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.left)
}

// Report queues g to be logged soon, or when the node closes. Goroutines are logged in batches, because many are
// often abandoned together, and finding one stack costs as much as finding many.
func (a *Abandoned) Report(g Goroutine) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unlogged = append(a.unlogged, g)
	if len(a.unlogged) == 1 { // The first of a batch starts the timer.
		time.AfterFunc(a.every, func() { a.Log(a.Take()) })
	}
}

// Take removes and returns the goroutines that are not logged yet. The caller must log them.
func (a *Abandoned) Take() (unlogged []Goroutine) {
	a.mu.Lock()
	defer a.mu.Unlock()
	unlogged, a.unlogged = a.unlogged, nil
	return unlogged
}

// maxStacks is the largest number of abandoned goroutines whose stacks are logged. Finding them
// takes longer the more goroutines there are.
const maxStacks = 100

// Log logs that goroutines were abandoned, each with its stack.
func (a *Abandoned) Log(all []Goroutine) {
	if len(all) == 0 {
		return
	}
	var where map[stacks.Label]string
	unknown := "not taken: too many tasks were abandoned" // It is logged in place of a missing stack.
	if max(len(all), a.Len()) <= maxStacks {
		var err error
		unknown = "not found: the task has ended, or labels itself for the profiler"
		// Every task runs inside Guard. Keep this string in step with the names of that function and its
		// package.
		if where, err = stacks.Find("shutdown.Guard"); err != nil {
			unknown = err.Error()
		}
	}
	for _, t := range all {
		// Log: A bug in the endpoint: it must return when its `ctx` is done. It keeps its memory until then.
		a.log.Error("task ignores its cancel and was abandoned", slog.String("actor", t.Slow.Actor.String()),
			slog.String("endpoint", t.Endpoint), slog.String("grace", t.Slow.Grace), slog.String("stack", cmp.Or(where[t.Label], unknown)))
	}
}

// Evidence starts a watchdog for the shutdown of what, which should take at most may. After twice that time,
// the watchdog writes the stacks of all goroutines to a file and logs its path. The caller stops it by calling
// over.
func (a *Abandoned) Evidence(what string, may time.Duration) (over func() bool) {
	return time.AfterFunc(2*may, func() {
		path, err := stacks.Write()
		if err != nil {
			path = err.Error()
		}
		// Log: Something blocks the shutdown of a node or a process. The file in `stacks` shows what.
		a.log.Error("end takes too long", slog.String("of", what), slog.String("bound", may.String()), slog.String("stacks", path))
	}).Stop
}
