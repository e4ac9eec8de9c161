package httpapi

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

const (
	poolTimeout = 700 * time.Millisecond // How long a node or the dispatcher may take to answer.
	poolWorkers = 64                     // How many nodes are asked at the same time.
)

// A poolWatch asks nodes for the work of their pools and other actors, and keeps the samples of the last hour.
type poolWatch struct {
	cfg  *Config
	ctx  context.Context // Of all questions, because requests share them.
	stop func()

	mu      sync.Mutex // Guards what follows.
	events  uint64     // How many events the registrar had had when hosts was last compared with its actors.
	hosts   map[identity.UUID]*poolHost
	answers map[string]*sharedPools // By the name that was asked for.
	series  poolSeries
	missed  missedNames
}

// A poolHost is a node that has actors.
type poolHost struct {
	names      []string        // Of the pools in its last answer.
	others     []string        // The other names in that answer.
	registered map[string]bool // Its names in the registry, as they are listed.

	hasEverAnswered bool
}

// mayHave reports whether the node may report that name, or any if name is empty.
func (h *poolHost) mayHave(name string) bool {
	if name == "" {
		return len(h.names)+len(h.others)+len(h.registered) > 0
	}
	return slices.Contains(h.names, name) || slices.Contains(h.others, name) || h.registered[name]
}

// A sharedPools is the answer for all requests that come while it is made, or within pollAge after that.
type sharedPools struct {
	get  func() Pools
	made time.Time // Zero until then.
}

func newPoolWatch(cfg *Config) *poolWatch {
	w := &poolWatch{cfg: cfg, hosts: make(map[identity.UUID]*poolHost), answers: make(map[string]*sharedPools), missed: make(missedNames)}
	w.ctx, w.stop = context.WithCancel(context.Background())
	return w
}

// sample polls the pools and the queue every sampleEvery, and records their numbers, until the watch is stopped.
func (w *poolWatch) sample() {
	tick := time.NewTicker(sampleEvery)
	defer tick.Stop()
	counter := endCounter{began: time.Now()}
	for {
		select {
		case <-tick.C:
		case <-w.ctx.Done():
			return
		}
		// A registrar that is not ready may not know all nodes, so its numbers could be too low.
		if w.cfg.Ready() != nil {
			continue
		}
		now := time.Now()
		// The empty name selects all pools.
		found := w.collect("", w.cfg.GlanceAtQueue)
		samples := found.samples(time.Now())
		// The counter returns each ended job only once. Without samples, leave these jobs for the next tick.
		if len(samples) > 0 {
			ended := counter.since(now, found.loads())
			for i := range samples {
				p := &samples[i]
				p.ends = ended[p.Name]
				if counter.unsure[p.Name] {
					p.Partial, p.Uncounted = true, true
				}
			}
		}
		w.mu.Lock()
		w.series.add(now, samples)
		w.missed.expire(now)
		w.mu.Unlock()
	}
}

// shared returns the result of describe, or that of a recent call with the same name. The caller must not modify it.
// Concurrent callers wait for one call of describe, which runs without the lock. Its result ages only from when it is
// complete.
func (w *poolWatch) shared(name string, describe func() Pools) Pools {
	w.mu.Lock()
	w.dropOldAnswers()
	a := w.answers[name]
	if a == nil {
		a = new(sharedPools)
		a.get = sync.OnceValue(func() Pools {
			defer func() {
				w.mu.Lock()
				defer w.mu.Unlock()
				a.made = time.Now()
			}()
			return describe()
		})
		w.answers[name] = a
	}
	w.mu.Unlock()
	return a.get()
}

// dropOldAnswers removes the answers that no request may get any more. mu is held.
func (w *poolWatch) dropOldAnswers() {
	maps.DeleteFunc(w.answers, func(_ string, a *sharedPools) bool { return !a.made.IsZero() && time.Since(a.made) >= pollAge })
}

// withHistory returns a copy of pools with their samples of the last hour. If name is set, it adds the counts for each
// endpoint, and includes that pool even if only its samples are left. If function is set, the samples count only that
// endpoint's ended jobs.
func (w *poolWatch) withHistory(pools []NamedPool, name, function string) []NamedPool {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	if pools = slices.Clone(pools); len(pools) == 0 && len(w.series.samplesOf(name, "", now)) > 0 {
		pools = append(pools, sumPools(nil, nil, now))
		pools[0].Name = name
	}
	for i := range pools {
		pools[i].History = w.series.samplesOf(pools[i].Name, function, now)
		if name != "" {
			pools[i].Functions = w.series.functionsOf(&pools[i], now)
		}
	}
	return pools
}

// withSums returns a copy of pools with their jobs of the last minute and hour.
func (w *poolWatch) withSums(pools []NamedPool) []NamedPool {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	pools = slices.Clone(pools)
	for i := range pools {
		p := &pools[i]
		p.LastMinute, p.LastHour = w.sumSince(p, now.Add(-time.Minute)), w.sumSince(p, now.Add(-sampleAge))
		p.Partial = p.Partial || w.missed.has(p, now.Add(-sampleAge))
	}
	return pools
}

// sumSince returns the jobs of p after a time, or nil if they are unknown. A sum of zero says nothing if jobs may have been
// missed. mu is held.
func (w *poolWatch) sumSince(p *NamedPool, after time.Time) *JobCounts {
	sum := w.series.sumSince(p.Name, after)
	if sum != nil && sum.Ended == 0 && w.missed.has(p, after) {
		return nil
	}
	return sum
}

// collect concurrently reads the state of the queue with look, and polls the nodes that may have a pool of that name,
// or any pool if name is empty. Nodes that are not up or do not answer are reported as silent.
//
// It remembers the names of each node, so that later polls can skip nodes.
func (w *poolWatch) collect(name string, look func(context.Context) (queue.Status, error)) *poolReport {
	ctx, stop := context.WithTimeout(w.ctx, pollTimeout)
	defer stop()
	report := &poolReport{presence: make(map[string]presence), asked: name}
	var asking sync.WaitGroup
	asking.Go(func() { report.queue, report.queueErr = look(ctx) })
	begun, nodes := time.Now(), w.nodesFor(name)
	pools, hasAnswered := make([][]journal.PoolLoad, len(nodes)), make([]bool, len(nodes))
	actors := make([]*work.Actors, len(nodes))
	slots := make(chan struct{}, poolWorkers)
	for i := range nodes {
		if nodes[i].State != discovery.StateUp {
			continue
		}
		slots <- struct{}{}
		asking.Go(func() {
			defer func() { <-slots }()
			limited, stop := context.WithTimeout(ctx, poolTimeout)
			defer stop()
			// The node returns all its pools. The name only selects the one whose jobs are listed.
			var err error
			pools[i], actors[i], err = w.cfg.Pools(limited, nodes[i].Node.UUID, name)
			hasAnswered[i] = err == nil
		})
	}
	asking.Wait()

	w.mu.Lock()
	defer w.mu.Unlock()
	unheard := maps.Clone(w.hosts)
	for i := range nodes {
		h := w.hosts[nodes[i].Node.UUID]
		if h == nil { // The node has left meanwhile.
			continue
		}
		// The pools that a silent node reported last are missing from this report.
		if !hasAnswered[i] {
			report.silent, report.missing = append(report.silent, nodes[i].Node), append(report.missing, h.names...)
			report.addSilent(h)
			continue
		}
		h.names = nil
		for j := range pools[i] {
			h.names = append(h.names, pools[i][j].Actor.Name)
		}
		report.pools = append(report.pools, pools[i]...)
		h.others = report.addActors(nodes[i].Node, actors[i])
		h.hasEverAnswered = true
		report.addPresence(h, true, actors[i])
		delete(unheard, nodes[i].Node.UUID)
	}
	for _, h := range unheard {
		report.addPresence(h, false, nil)
	}
	report.addRecent(w.series.recentGoNames(begun))
	w.missed.add(begun, report.missed)
	return report
}

// nodesFor returns the nodes that may have a pool of that name, or any pool if name is empty. If the registry changed,
// it first looks for new actors, which may be pools. It also forgets the cached descriptions of pools that have
// expired, and nodes that left or were evicted.
func (w *poolWatch) nodesFor(name string) []discovery.NodeRecord {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.dropOldAnswers()
	// Events counts the changes to the registry.
	if events := w.cfg.Registrar.Status().Events; events != w.events {
		w.events = events
		// Entities come and go all the time, and none is reported as a pool.
		w.noteActors(w.cfg.Registrar.List(discovery.Query{All: true, NoEntities: true}))
	}
	nodes := slices.DeleteFunc(w.cfg.Registrar.Nodes(), func(n discovery.NodeRecord) bool { return n.State == discovery.StateEvicted })
	isListed := make(map[identity.UUID]bool, len(nodes))
	nodes = slices.DeleteFunc(nodes, func(n discovery.NodeRecord) bool {
		isListed[n.Node.UUID] = true
		h := w.hosts[n.Node.UUID]
		// A node is absent from hosts if it never had an actor that could be a pool.
		return h == nil || !h.mayHave(name)
	})
	maps.DeleteFunc(w.hosts, func(id identity.UUID, _ *poolHost) bool { return !isListed[id] })
	return nodes
}

// noteActors records which names each node has in the registry. mu is held.
func (w *poolWatch) noteActors(actors []discovery.Record) {
	for _, h := range w.hosts {
		clear(h.registered)
	}
	for i := range actors {
		a := &actors[i]
		h := w.hosts[a.Actor.Node.UUID]
		if h == nil {
			h = &poolHost{registered: make(map[string]bool)}
			w.hosts[a.Actor.Node.UUID] = h
		}
		h.registered[listedName(a.Actor.Name)] = true
	}
}
