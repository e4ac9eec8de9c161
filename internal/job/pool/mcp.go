package pool

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job/pool/mcpworker"
	"github.com/tandem-actors/tandem/internal/process"
)

// Tools is the endpoint at which a pool with the protocol [MCP] lists its tools, as its server has described them. It
// needs no worker.
const Tools = cluster.Func[value.JSON, value.JSON](mcpworker.ToolsEndpoint)

// listTools returns the tools of the pool's MCP server. A node that asks in its own name is exempt from the allow list,
// because gateways do so for all of their clients.
func (p *Pool) listTools(ctx context.Context, _ value.JSON) (value.JSON, error) {
	state, _ := cluster.Current(ctx)
	if err := p.Admit(ctx); err != nil && state.Peer.UUID != state.Peer.Node.UUID {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.config().tools.OrNull(), nil
}

// launchMCP starts an MCP server with the command c, and makes it the process of the worker w once it has listed its
// tools.
func (p *Pool) launchMCP(ctx context.Context, w *proc, c process.Command) error {
	var stdin, stdout *os.File
	var wrong [2]error
	c.Input, stdin, wrong[0] = os.Pipe()
	stdout, c.Output, wrong[1] = os.Pipe()
	err := errors.Join(wrong[:]...)
	if err == nil {
		w.tree, err = p.group.StartTree(ctx, c)
	}
	if err != nil {
		// Closing a nil file is harmless.
		_ = stdin.Close()
		_ = stdout.Close()
		_ = c.Input.Close()
		_ = c.Output.Close()
		return err
	}
	ping := w.cfg.Ping
	server := mcpworker.New(stdin, stdout, w.tree.Done(), mcpworker.Config{
		MaxMessage: w.cfg.MaxMessage, PingInterval: ping.Interval, PingTimeout: ping.Timeout, PingBusy: ping.Busy, Log: c.Stdout,
	})
	if err = server.AwaitReady(ctx); err == nil {
		err = p.connectAdapter(w, server)
	} else if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("%w within %v (start_timeout): %s", errNotReady, w.cfg.StartTimeout, err.Error())
	}
	if err != nil {
		server.Close()
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// All workers that start with the same configuration share w.cfg. The pool shows its callers one list of tools,
	// which it takes from the first of them.
	if w.cfg.tools == nil {
		w.cfg.tools = server.Tools()
	}
	return nil
}
