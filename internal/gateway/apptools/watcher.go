package apptools

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
)

const (
	queryTimeout   = time.Second      // for a registrar; the last answer holds without one
	askTimeout     = 3 * time.Second  // for an announcement
	retryPause     = 10 * time.Second // before an actor that has not answered is asked again
	refreshTimeout = 5 * time.Second  // how long a client waits for a round
	roundInterval  = 5 * time.Second  // how often a Watcher checks that the pools of its tools still run

	maxAsking = 8 // how many actors are asked at once
	// Limit (mcp): Tools of all apps: {bytes}. The gateway leaves out further ones, and logs a warning.
	maxTotal = 16 << 20 // bytes of all different announcements
)

// A Watcher follows the tools that nodes announce. It works in rounds, each of which looks at all announcements. It is
// safe for concurrent use.
type Watcher struct {
	log     *slog.Logger
	changed func(tools, absent mcptool.Set)
	life    context.Context // done after Close
	end     context.CancelFunc
	wake    chan struct{} // asks for a round; one pending request is enough
	wg      sync.WaitGroup

	mu        sync.Mutex // guards the four fields below
	isStarted bool
	next      chan struct{}       // closed when the next round to begin has ended
	latest    time.Time           // when the latest finished round began
	versions  map[string]*version // by their text

	// The goroutine of the rounds owns these fields.
	sources map[identity.UUID]*source
	recent  map[string]*recent // by pool
	active  map[*version]bool
	absent  map[*version]bool
	clashes []string
}

// A source is an actor that announces tools.
type source struct {
	actor    *cluster.Portal
	version  *version  // nil until it has answered
	asked    time.Time // when it was last asked
	isServed bool      // whether its node runs the pool
}

// NewWatcher returns a Watcher that passes all announced tools to changed whenever they change. It does nothing before
// it is started. absent has the tools of pools that are expected back.
func NewWatcher(log *slog.Logger, changed func(tools, absent mcptool.Set)) *Watcher {
	w := &Watcher{log: log, changed: changed, wake: make(chan struct{}, 1), next: make(chan struct{}), versions: map[string]*version{}}
	w.life, w.end = context.WithCancel(context.Background())
	return w
}

// Start begins to watch through n, unless w was started or closed before.
func (w *Watcher) Start(n *cluster.Node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isStarted || w.life.Err() != nil {
		return
	}
	w.isStarted = true
	w.wg.Go(func() { w.run(n) })
	w.wg.Go(func() {
		changes, _ := n.Watch(w.life, Name) // The name is valid.
		for range changes {
			w.askForRound()
		}
	})
}

// Refresh starts w, and waits for a round that has begun after since. It gives up when ctx is done, or after
// refreshTimeout.
func (w *Watcher) Refresh(ctx context.Context, n *cluster.Node, since time.Time) {
	w.Start(n)
	w.mu.Lock()
	done, isFresh := w.next, w.latest.After(since)
	w.mu.Unlock()
	if isFresh {
		return
	}
	w.askForRound()
	select {
	case <-done:
	case <-ctx.Done():
	case <-w.life.Done():
	case <-time.After(refreshTimeout):
	}
}

// Close ends w, and waits for its goroutines. It may be called twice.
func (w *Watcher) Close() {
	w.mu.Lock()
	w.end()
	w.mu.Unlock()
	w.wg.Wait()
}

func (w *Watcher) askForRound() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// run runs rounds until w is closed.
func (w *Watcher) run(n *cluster.Node) {
	for {
		var later <-chan time.Time
		if len(w.sources)+len(w.recent) > 0 {
			later = time.After(roundInterval)
		}
		select {
		case <-w.life.Done():
			return
		case <-w.wake:
		case <-later:
		}
		w.mu.Lock()
		done, begun := w.next, time.Now()
		w.next = make(chan struct{})
		w.mu.Unlock()
		w.round(w.life, n)
		w.mu.Lock()
		w.latest = begun
		w.mu.Unlock()
		close(done)
	}
}

// round brings the tools up to date.
func (w *Watcher) round(ctx context.Context, n *cluster.Node) {
	actors, ok := query(ctx, n, Name)
	if !ok {
		return
	}
	sources := map[identity.UUID]*source{}
	var group errgroup.Group
	group.SetLimit(maxAsking)
	for _, actor := range actors {
		s := w.sources[actor.ID().UUID]
		if s == nil {
			s = &source{actor: actor}
		}
		sources[actor.ID().UUID] = s
		group.Go(func() error {
			w.update(ctx, n, s)
			return nil
		})
	}
	_ = group.Wait() // No function returns an error.
	w.sources = sources
	w.updateRecent(ctx, n)
	w.publish()
}

// query returns the actors of that name. ok is false if that is not known.
func query(ctx context.Context, n *cluster.Node, name string) (actors []*cluster.Portal, ok bool) {
	ctx, stop := context.WithTimeout(ctx, queryTimeout)
	defer stop()
	actors, err := n.QueryAll(ctx, name)
	return actors, err == nil || errors.Is(err, cluster.ErrNotFound)
}

// update asks s for its announcement if that is due, and checks that its own node runs the pool.
func (w *Watcher) update(ctx context.Context, n *cluster.Node, s *source) {
	if s.version == nil && time.Since(s.asked) >= retryPause {
		err := w.ask(ctx, s)
		hasLeft := errors.Is(err, cluster.ErrNotFound) || errors.Is(err, cluster.ErrDraining)
		hasFailed := err != nil && !hasLeft && ctx.Err() == nil
		if hasFailed && s.asked.IsZero() { // Only the first try is logged.
			// Log: The tools of an [app](agents.md) on the node `peer` are invalid or too large, or the node has not
			// answered. The gateway asks a silent node again every 10 seconds.
			w.log.Warn("announced tools not offered", slog.String("peer", s.actor.ID().Node.Name), slog.String("error", fmt.Sprintf("%.2000v", err)))
		}
		s.asked = time.Now()
	}
	if s.version == nil || len(s.version.tools) == 0 {
		return
	}
	if pools, ok := query(ctx, n, s.version.pool); ok {
		s.isServed = slices.ContainsFunc(pools, func(p *cluster.Portal) bool { return p.ID().Node.UUID == s.actor.ID().Node.UUID })
	}
}

// ask sets the version of s, unless s must be asked again. The error says which tools are missing.
func (w *Watcher) ask(ctx context.Context, s *source) error {
	ctx, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	text, err := read.Call(ctx, s.actor, nil)
	if err != nil {
		return err
	}
	v, err := decode(text)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.versions[v.text] == nil {
		total := len(v.text)
		for other := range w.versions {
			total += len(other)
		}
		if total > maxTotal {
			return fmt.Errorf("pool %s: the tools of all pools take more than %d MiB", v.pool, maxTotal>>20)
		}
		w.versions[v.text] = v
	}
	s.version = w.versions[v.text]
	return err
}

// publish forgets the versions that no source has, and reports a change of the tools.
func (w *Watcher) publish() {
	versions, active := map[string]*version{}, map[*version]bool{}
	for _, s := range w.sources {
		if s.version != nil {
			versions[s.version.text] = s.version
		}
		if s.isServed {
			active[s.version] = true
		}
	}
	absent := map[*version]bool{}
	for _, r := range w.recent {
		if r.isAbsent {
			versions[r.version.text] = r.version
			absent[r.version] = true
		}
	}
	w.mu.Lock()
	w.versions = versions
	w.mu.Unlock()
	if maps.Equal(active, w.active) && maps.Equal(absent, w.absent) {
		return
	}
	tools, clashes := merge(slices.Collect(maps.Keys(active)))
	for _, clash := range clashes {
		if _, isKnown := slices.BinarySearch(w.clashes, clash); !isKnown {
			// Log: A [tool](agents.md) of an MCP server or an app is missing, has an invalid schema, or has the name of
			// another. `reason` says which.
			w.log.Warn("tool not offered", slog.String("reason", clash))
		}
	}
	w.active = active
	w.clashes = clashes
	w.absent = absent
	absentTools, _ := merge(slices.Collect(maps.Keys(absent))) // Their clashes were logged while they ran.
	w.changed(tools, absentTools)
}
