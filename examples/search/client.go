package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"

	"github.com/tandem-actors/tandem/builtin/search"
	"github.com/tandem-actors/tandem/cluster"
)

// A client holds this program's node and the searchers that it found.
type client struct {
	node      *cluster.Node
	searchers []*cluster.Portal
	own       []*cluster.Node // the nodes that this process started, in order
}

// connect joins the cluster that opts names, or starts one, and finds all searchers. The caller closes the client.
func connect(ctx context.Context, opts options) (_ *client, err error) {
	c := new(client)
	defer func() {
		if err != nil {
			c.close()
		}
	}()
	cfg := cluster.Config{Name: "search", Join: opts.cluster}
	if opts.cluster != "" {
		cfg.Keys = os.Getenv("TANDEM_KEYS") // The same variable as in Tandem's commands.
	}
	if c.node, err = c.start(ctx, cfg); err != nil {
		return nil, err
	}
	if opts.cluster == "" {
		for i := range opts.nodes {
			node, err := c.start(ctx, cluster.Config{Name: fmt.Sprintf("node-%d", i+1), Peer: c.node})
			if err != nil {
				return nil, err
			}
			if _, err := node.Spawn(ctx, search.Name, search.Endpoint()); err != nil {
				return nil, err
			}
		}
	}
	if c.searchers, err = c.node.FindAll(ctx, search.Name); err != nil && !errors.Is(err, cluster.ErrNotFound) {
		return nil, err
	}
	if len(c.searchers) == 0 {
		return nil, fmt.Errorf("no actor named %q runs in the cluster at %s", search.Name, opts.cluster)
	}
	return c, nil
}

// start starts a node that close will close.
func (c *client) start(ctx context.Context, cfg cluster.Config) (*cluster.Node, error) {
	cfg.Logger = slog.New(slog.DiscardHandler) // Like grep, the program itself names each file that it could not search.
	node, err := cluster.Start(ctx, cfg)
	if err == nil {
		c.own = append(c.own, node)
	}
	return node, err
}

// close closes the nodes in reverse order, because the others are connected through the first.
func (c *client) close() {
	for _, node := range slices.Backward(c.own) {
		_ = node.Close() // A late task does not matter, as the program is exiting.
	}
}
