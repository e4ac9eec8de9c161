package runner

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/process/memlimit"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/user/usererr"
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

// gatewayConfig returns the settings that the node's gateway shares with the one for its jobs.
func (n *Node) gatewayConfig() gateway.Config {
	c := &n.cfg
	cfg := gateway.Config{
		MaxBody: int64(c.MaxMessage), MaxMemory: int64(c.HTTPMemory), MemoryLimit: memlimit.Get(),
		OwnerRequests: c.OwnerRequests, OwnerMemory: int64(c.OwnerMemory), LocalOwners: c.HasLocalOwners,
		Insecure: c.Insecure, Origins: c.Origins, Open: c.OpenRoutes, Hold: c.Hold,
		Values: &n.values, Fitness: c.Fitness, Logger: n.log,
	}
	if c.Program != nil {
		cfg.Meters = c.Program.MeterProvider
	}
	return cfg
}

// startHTTP serves the node's HTTP API, if it has one, until the result is closed.
func (n *Node) startHTTP() (*httpServer, error) {
	f := new(httpServer)
	if n.cfg.HTTP == "" {
		return f, nil
	}
	tokens, encrypted, err := n.cfg.openKeys()
	if err != nil {
		return nil, usererr.ExplainKeys(err)
	}
	l, err := web.Listen(n.cfg.HTTP)
	if err != nil {
		hint := "choose another address, like 127.0.0.1:0; port 0 picks a free port"
		if errors.As(err, new(*net.OpError)) && n.cfg.HTTPFlag != "" {
			hint = "choose another port with --" + n.cfg.HTTPFlag + ", like :8081"
		}
		return nil, usererr.Errorf(usererr.Failed, hint, "listen for http: %w", err)
	}
	if n.cfg.IsOwnUserOnly {
		l = web.OwnUserOnly(l)
	}
	f.url = "http://" + l.Addr().String()
	if encrypted != nil {
		l, f.url = tls.NewListener(l, encrypted), "https://"+l.Addr().String()
	}
	cfg := n.gatewayConfig()
	cfg.Tokens = tokens
	cfg.Standby = n.cfg.Standby
	cfg.Metrics = n.cfg.Metrics
	cfg.Version = release.Version
	if n.cfg.Toolset != nil {
		cfg.Tools = n.cfg.Toolset.NewServer
	}
	if n.cfg.SharedPort != nil {
		cfg.Share = n.cfg.SharedPort.Set
		cfg.IsOfServer = true
	}
	f.gateway = gateway.New(cfg)
	f.wg.Go(func() {
		if err := f.gateway.Serve(l); err != nil {
			// Log: The gateway does not listen any more. Restart the node.
			n.log.Error("http ended", slog.String("error", err.Error()))
		}
	})
	// Log: The gateway listens at `url`.
	n.log.Info("http", slog.String("url", f.url))
	return f, nil
}

// openKeys returns the tokens that the gateway accepts, and its TLS configuration. Either may be nil.
func (c *Config) openKeys() (*keys.TokenSet, *tls.Config, error) {
	if c.Keys == "" {
		return nil, nil, nil
	}
	tokens, err := keys.OpenTokens(c.Keys)
	if err != nil {
		return nil, nil, err
	}
	encrypted, err := keys.OpenServerTLS(c.Keys)
	if err != nil {
		return nil, nil, err
	}
	return tokens, encrypted.Web(c.Certificate), nil
}

// serveJobs lets the jobs of pools call other actors through n. The caller calls stop when the pools have stopped.
func (n *Node) serveJobs() (stop func()) {
	g := gateway.NewForJobs(n.gatewayConfig(), n.cluster)
	n.pools.Grants = g.Grants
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
