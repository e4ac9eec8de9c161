package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/fabric"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/user/usererr"
	"github.com/tandem-actors/tandem/transport"
)

// This file lets a node join through the one port of a server.

// Limit (go): Wait of `cluster.Start` for a server: {}. It fails with `ErrUnreachable`. Setting: the deadline of its `ctx`.
const joinTimeout = 30 * time.Second

// joinsServer reports whether Join is the address of a server, and not that of NATS.
func (c Config) joinsServer() bool {
	return c.Token != "" || strings.HasPrefix(c.Join, "https://")
}

// checkServer returns an error if c joins a server, and has settings that do not fit that.
func (c Config) checkServer() error {
	var mistake string
	switch {
	case !c.joinsServer():
		return nil
	case c.Join == "", c.Peer != nil, c.Bus != nil:
		mistake = "a Token needs the address of a server in Join, like https://a.example, and excludes Peer and Bus"
	case strings.Count(c.Join, "://") != strings.Count(c.Join, "https://"):
		mistake = "Join has a URL without https: give the address of a server, like https://a.example, or that of NATS and no Token"
	case c.Token != "" && c.Keys != "":
		mistake = "config has both Token and Keys: leave out one of them"
	case c.Credentials != "", c.Realm != identity.DefaultRealm:
		mistake = "Credentials and Realm do not apply to the cluster of a server: leave them out, or give Join the URL of NATS"
	case c.Token == "" && c.Keys == "" && c.StateDir == "":
		mistake = "joining a server needs a Token, which it prints with: tandem token join"
	default:
		return nil
	}
	return fmt.Errorf("%w: %s", ErrMisuse, mistake)
}

// startAtServer starts a node that joins a server. It begins again if the connection breaks, as when that server restarts.
func startAtServer(ctx context.Context, cfg Config) (*Node, error) {
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(joinTimeout)
	}
	ctx, stop := context.WithDeadline(ctx, deadline)
	defer stop()
	for {
		n, err := startOnce(ctx, cfg)
		if errors.Is(err, transport.ErrDisconnected) && sleep.For(ctx, fabric.RetryPause) == nil {
			continue
		}
		if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			err = usererr.Mark(err, ErrUnreachable)
		}
		return n, err
	}
}

// followMachine describes a node with an uplink to the servers, and closes it if they remove its machine.
func (n *Node) followMachine() {
	u, id := n.fabric.Uplink, n.ID().Node.UUID
	if u == nil {
		return
	}
	u.Add(id, n.control)
	stopDescribing := u.Describe(id, n.control)
	n.mu.Lock() // The removal may come before unfollow is set.
	defer n.mu.Unlock()
	stopWatching := context.AfterFunc(u.Removed, func() {
		// Log: The machine of a Go program is no member any more. Start the program with a new token.
		n.log.Error("node closes because its machine was removed", slog.String("error", context.Cause(u.Removed).Error()))
		_ = n.Close() // The program's own Close waits for this one, and gets its error.
	})
	n.unfollow = func() {
		stopWatching()
		stopDescribing()
	}
}

// unfollowMachine ends the describing and watching of followMachine. It may be repeated.
func (n *Node) unfollowMachine() {
	n.mu.Lock()
	unfollow := n.unfollow
	n.mu.Unlock()
	if unfollow != nil {
		unfollow()
	}
}

// removal returns why the machine of the node was removed, or nil.
func (n *Node) removal() error {
	if n.fabric.Uplink == nil {
		return nil
	}
	return context.Cause(n.fabric.Uplink.Removed)
}
