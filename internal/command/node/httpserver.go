package node

import (
	"context"
	"crypto/tls"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	keydir "github.com/tandem-actors/tandem/internal/base/keys"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/node/poolset"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// httpCloseTimeout is how long clients have to read their last answers after the node has
// closed.
const httpCloseTimeout = 500 * time.Millisecond

// An httpServer runs the gateway of a node. The zero httpServer serves nothing, and its methods do nothing.
type httpServer struct {
	gateway *gateway.Gateway
	url     string
	wg      sync.WaitGroup
}

const usageOrigin = "`origins` whose web pages may use the gateway (CORS), like https://app.example.com (default: none)"

// normalizeOrigins rewrites the values of --allow-origin as browsers send them.
func normalizeOrigins(origins []string) (err error) {
	for i, text := range origins {
		if origins[i], err = web.ParseOrigin(text); err != nil {
			const hint = "name each site as a browser's address bar does, like https://app.example.com or http://localhost:8000"
			return cli.Errorf(cli.Usage, hint, "--allow-origin %q: %w", text, err)
		}
	}
	return nil
}

// startHTTP serves HTTP on addr until close; if addr is empty, it serves nothing. If dir names a directory of keys,
// clients need one of its tokens. brought is the certificate of --tls-cert, or nil. isOwnUserOnly refuses the other
// users of this machine.
func startHTTP(addr, dir string, brought *keydir.Brought, isOwnUserOnly bool, cfg gateway.Config) (*httpServer, error) {
	f, log := new(httpServer), cfg.Logger
	if addr == "" {
		return f, nil
	}
	tokens, encrypted, err := cli.LoadServerKeys(dir, brought)
	if err != nil {
		return nil, err
	}
	cfg.Tokens = tokens
	l, err := web.Listen(addr)
	if err != nil {
		return nil, cli.Errorf(cli.Failed, "choose another address, like 127.0.0.1:0; port 0 picks a free port", "listen for http: %w", err)
	}
	if isOwnUserOnly {
		l = web.OwnUserOnly(l)
	}
	f.url = "http://" + l.Addr().String()
	if encrypted != nil {
		l, f.url = tls.NewListener(l, encrypted), "https://"+l.Addr().String()
	}
	cfg.Version = cli.ReadVersion().Version
	f.gateway = gateway.New(cfg)
	f.wg.Go(func() {
		if err := f.gateway.Serve(l); err != nil {
			// Log: The gateway does not listen any more. Restart the node.
			log.Error("http ended", slog.String("error", err.Error()))
		}
	})
	// Log: The gateway listens at `url`.
	log.Info("http", slog.String("url", f.url))
	return f, nil
}

// serveJobs lets the jobs of pools call other actors through n. The caller calls stop when the pools have stopped.
func (r *runner) serveJobs(n *cluster.Node, pools *poolset.Set, log *slog.Logger) (stop func()) {
	// If a job has started this node, its jobs must not inherit the rights of that one.
	_ = os.Unsetenv(grant.EnvGateway) // It fails only for an invalid name.
	_ = os.Unsetenv(grant.EnvToken)
	cfg := r.gatewayConfig()
	cfg.Logger = log
	g := gateway.NewForJobs(cfg, n)
	pools.Grants = g.Grants
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), httpCloseTimeout)
		defer cancel()
		_ = g.Close(ctx) // Processes that have not read their answer by then are disconnected.
	}
}

// use makes the gateway run work through n.
func (f *httpServer) use(n *cluster.Node) {
	if f.gateway != nil {
		f.gateway.Use(n)
	}
}

// setTools replaces the tools for MCP clients.
func (f *httpServer) setTools(tools mcptool.Set) {
	if f.gateway != nil {
		f.gateway.SetTools(tools)
	}
}

// refuseWaiting refuses requests that wait for a worker, now and from now on.
func (f *httpServer) refuseWaiting() {
	if f.gateway != nil {
		f.gateway.RefuseWaiting()
	}
}

// drain refuses new requests and cancels running ones, because of why.
func (f *httpServer) drain(why error) {
	if f.gateway != nil {
		f.gateway.Drain(why)
	}
}

// close stops serving.
func (f *httpServer) close() {
	if f.gateway != nil {
		ctx, stop := context.WithTimeout(context.Background(), httpCloseTimeout)
		defer stop()
		_ = f.gateway.Close(ctx) // Clients that have not read their answer by then are disconnected.
	}
	f.wg.Wait()
}
