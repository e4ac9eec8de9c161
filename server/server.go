// Package server embeds the server of a cluster in a Go program. It is the one of "tandem server", with the store, the
// queue, leases, the gateway and the dashboard, so the program needs no other process:
//
//	func main() {
//		server.Main(server.FromEnv(), func(ctx context.Context, node *cluster.Node) error {
//			_, err := node.Spawn(ctx, "greeter", Greet.Serve(greet))
//			return err
//		})
//	}
//
// [Main] takes over the process, as service.Main does. [Start] leaves it to you.
//
// # Three copies
//
// Three copies of a program form a cluster that survives the loss of one. The first needs no setting, and on a terminal
// Main prints TANDEM_JOIN and TANDEM_JOIN_TOKEN for both others. In code, these are [Server.URL] and
// [Server.ServerToken]. On one host, each copy also needs a Dir and a Listen of its own. Later starts need only Dir, and
// Database if there is one. They may come in any order.
//
// # Upgrades
//
// A program that embeds a server is a server. Its copies can be replaced one by one, unless a release of Tandem raises
// the number of its protocol. The changelog then says so, and all copies must stop before the first new one starts.
// Programs that only join the cluster, as with package service, must then be rebuilt, too.
package server

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/node/program"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// A Server is a running server with its node. [Start] makes one. Several goroutines may call its methods at once.
type Server struct {
	_ [0]func()

	node  *cluster.Node
	self  enroll.Server
	state *enroll.State

	stop context.CancelFunc
	wg   sync.WaitGroup
	err  error // why it has ended; read after the wait for wg
}

// Start starts a server, and returns when its node can queue runs. The caller must close it. ctx bounds only the start.
// Start handles no signals and prints nothing, and a process may have several servers. "tandem drain" stops the server,
// but not the process.
//
// The queue needs a majority of the cluster's servers, for which Start waits up to ten minutes. So restart the servers of
// one process concurrently. With Node.Kinds, Start also waits until entities can start. That takes about one Lease, in
// which earlier leases expire. The first server of a new cluster does not wait. Nor does the only server after
// [Server.Close], unless a node still held a name then, Dir is a copy, or the machine has booted since.
//
// The error matches [cluster.ErrMisuse] for a mistake in cfg, [cluster.ErrDenied] for a refused token, and
// [cluster.ErrUnreachable] if the other servers do not answer.
func Start(ctx context.Context, cfg Config) (*Server, error) {
	cfg.clean()
	life, stop := context.WithCancel(context.Background())
	s := &Server{stop: stop}
	isReady := make(chan struct{})
	s.wg.Go(func() {
		defer stop()
		s.err = program.Explain(s.run(life, cfg, cfg.nodeForStart(), func() error {
			close(isReady)
			return nil
		}))
	})
	select {
	case <-isReady:
		return s, nil
	case <-life.Done():
		return nil, fmt.Errorf("start server: %w", s.Close())
	case <-ctx.Done():
		if err := s.Close(); err != nil {
			return nil, fmt.Errorf("start server: %w: %w", context.Cause(ctx), err)
		}
		return nil, fmt.Errorf("start server: %w", context.Cause(ctx))
	}
}

// Node returns the node of the server, on which the program spawns, calls and queues. [Server.Close] closes it.
func (s *Server) Node() *cluster.Node { return s.node }

// URL returns the address of the server, like https://10.0.0.1:8400. It is for Join in [Config] and [cluster.Config], for
// clients, and for the dashboard.
func (s *Server) URL() string { return "https://" + s.self.At(s.self.API) }

// JoinToken makes a token with which machines join for a day, by [cluster.Config] or "tandem join". They may then call
// and cancel everything.
func (s *Server) JoinToken(ctx context.Context) (string, error) {
	return s.makeToken(ctx, httpapi.TokenRequest{Kind: enroll.Join, Expires: time.Now().Add(24 * time.Hour)})
}

// ServerToken makes a token with which further servers join for an hour. They get all keys of the cluster.
func (s *Server) ServerToken(ctx context.Context) (string, error) {
	return s.makeToken(ctx, httpapi.TokenRequest{Kind: enroll.JoinServer, Expires: time.Now().Add(time.Hour)})
}

// LoginToken makes a token with the scope call, for a client. All that the client starts belongs to owner. The token is
// stored, and valid until "tandem token revoke", so do not make a new one at each start.
//
// Joined machines can act as owner only within its jobs, unless you add owner as a line to the file keys/owners in Dir.
// The server's own node needs no such line.
func (s *Server) LoginToken(ctx context.Context, owner string) (string, error) {
	if _, err := keys.NewSecret(owner); err != nil {
		return "", fmt.Errorf("make a token: %w: %w", cluster.ErrMisuse, err)
	}
	return s.makeToken(ctx, httpapi.TokenRequest{Kind: enroll.Login, Name: owner, Scopes: []keys.Scope{keys.Call}})
}

func (s *Server) makeToken(ctx context.Context, r httpapi.TokenRequest) (string, error) {
	if err := context.Cause(ctx); err != nil {
		return "", fmt.Errorf("make a token: %w", err)
	}
	r.Expires = r.Expires.Truncate(time.Second)
	made, err := httpapi.LocalTokens{State: s.state, By: "the program of " + s.self.Name}.MakeToken(ctx, r)
	if err != nil {
		return "", fmt.Errorf("make a token: %w", err)
	}
	return made.Text, nil
}

// Close closes the node, which cancels its work, and then stops the server. To let the work finish, call
// [cluster.Node.Drain] first. Queued runs stay in the store. A second call returns the same error.
//
// The error names the runs that Close has ended for good, and those whose ends are neither stored nor on a lasting disk.
// A run that starts again is no error.
//
// If other nodes are stopping, and need the server to save their state, Close waits for them, for their grace at most.
func (s *Server) Close() error {
	s.stop()
	s.wg.Wait()
	return s.err
}
