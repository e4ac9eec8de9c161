package mcpserver

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/pool"
	basecalls "github.com/tandem-actors/tandem/internal/protocol/calls"
)

const (
	// askTimeout is how long a pool may take to list its tools.
	askTimeout = 3 * time.Second
	// startTimeout is how long a client waits for the first list of a pool that is starting. Many clients list the
	// tools only once.
	startTimeout = 20 * time.Second
	startPause   = 200 * time.Millisecond
)

// A source is a pool of an MCP server whose tools are offered.
type source struct {
	pool   string
	listed []json.RawMessage // its tools, or nil if it never answered; the catalog's mu guards it

	turn      chan struct{} // a lock for the fields below, held while the pool is asked
	asked     time.Time     // when it was last asked
	hasListed bool
	failure   string // why it did not answer then, or ""
}

func newSource(name string) *source { return &source{pool: name, turn: make(chan struct{}, 1)} }

// refresh asks the pools whose tools the client of x may use, unless they were asked after since, and looks for
// announced tools. A pool that does not answer keeps the tools that it had.
func (s *Server) refresh(x *exchange, since time.Time) {
	wanted := map[*source]bool{}
	s.catalog.mu.Lock()
	for _, t := range s.catalog.settings {
		if t.From != "" && t.Allows(x.owner()) {
			wanted[s.catalog.sources[t.From]] = true
		}
	}
	s.catalog.mu.Unlock()
	// The list is for all clients, so the node asks in its own name.
	ctx, stop := context.WithTimeout(s.stopped, startTimeout)
	defer stop()
	defer context.AfterFunc(x.request.Context(), stop)()
	var wg sync.WaitGroup
	wg.Go(func() { s.apps.Refresh(ctx, x.node, since) })
	for from := range wanted {
		wg.Go(func() { s.ask(ctx, x.node, from, since) })
	}
	wg.Wait()
}

// ask asks one pool for its tools, unless it was asked after since.
func (s *Server) ask(ctx context.Context, n *cluster.Node, from *source, since time.Time) {
	select {
	case from.turn <- struct{}{}:
		defer func() { <-from.turn }()
	case <-ctx.Done():
		return
	}
	if from.asked.After(since) {
		return
	}
	from.asked = time.Now()
	listed, err := listTools(ctx, n, from.pool)
	for !from.hasListed && errors.Is(err, cluster.ErrStarting) && sleep.For(ctx, startPause) == nil {
		listed, err = listTools(ctx, n, from.pool)
	}
	switch {
	case err == nil:
		from.hasListed, from.failure = true, ""
		s.setListed(from, listed)
	case ctx.Err() != nil: // The next request asks again.
		from.asked = time.Time{}
	case err.Error() != from.failure:
		from.failure = err.Error()
		// Log: The `pool` has not listed its tools, so the gateway keeps the last list. Check that the pool runs with
		// `protocol: mcp`.
		s.cfg.Logger.Warn("tools not listed", slog.String("pool", from.pool), slog.String("error", from.failure))
	}
}

// listTools returns the tools of the named pool. It needs no free worker.
func listTools(ctx context.Context, n *cluster.Node, name string) (listed []json.RawMessage, err error) {
	ctx, stop := context.WithTimeout(basecalls.Unrecorded(ctx), askTimeout)
	defer stop()
	call := func(p *cluster.Portal) error {
		text, err := pool.Tools.Call(ctx, p, nil)
		if err != nil {
			return err
		}
		return json.Unmarshal(text, &listed)
	}
	// Only Spread tells whether a pool is starting.
	if err = n.Try(ctx, name, call); errors.Is(err, cluster.ErrNotFound) {
		err = n.Spread(ctx, name, call)
	}
	return listed, err
}
