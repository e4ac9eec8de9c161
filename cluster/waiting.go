package cluster

import (
	"context"
	"maps"
	"slices"
	"strings"
)

// Waiting says how jobs of one name wait, see [Node.Waiting].
type Waiting struct {
	Name    string // Of the actors that they wait for.
	Jobs    int    // How many wait on this node.
	Ahead   int    // How many jobs came before the oldest of them, in the shortest line.
	Busy    int    // How many workers were busy when the oldest began to wait.
	Workers int    // How many workers there were then.
}

// Waiting returns how the jobs of this node wait for a free worker, sorted by name. It counts calls
// of [Node.Spread] that wait. Jobs of other nodes are counted there.
func (n *Node) Waiting() []Waiting {
	g := &n.spreading
	g.mu.Lock()
	defer g.mu.Unlock()
	first := make(map[string]*search)
	jobs := make(map[string]int)
	for s := range g.waiting {
		if jobs[s.name]++; first[s.name] == nil || s.since.Before(first[s.name].since) {
			first[s.name] = s
		}
	}
	all := make([]Waiting, 0, len(first))
	for s := range maps.Values(first) {
		all = append(all, s.waiting(jobs[s.name]))
	}
	slices.SortFunc(all, func(a, b Waiting) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// waiting summarizes the queue positions of s, which is the oldest of the given number of jobs.
func (s *search) waiting(jobs int) Waiting {
	w := Waiting{Name: s.name, Jobs: jobs, Ahead: -1}
	for _, p := range s.places {
		w.Busy += p.Busy
		w.Workers += p.Of
		if w.Ahead < 0 || p.Ahead < w.Ahead {
			w.Ahead = p.Ahead
		}
	}
	w.Ahead = max(0, w.Ahead)
	return w
}

type waitingKey struct{}

// OnWaiting returns a ctx for [Node.Spread], which then calls f once if its job has to wait for a
// worker. f gets the place of that job. It runs on the goroutine of Spread, and must not take long.
func OnWaiting(ctx context.Context, f func(Waiting)) context.Context {
	return context.WithValue(ctx, waitingKey{}, f)
}

// notifyWaiting calls the function of [OnWaiting], at most once for each search.
func (s *search) notifyWaiting() {
	if f, ok := s.ctx.Value(waitingKey{}).(func(Waiting)); ok && !s.notified {
		s.notified = true
		f(s.waiting(1))
	}
}
