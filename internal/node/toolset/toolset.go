// Package toolset offers the tools of a node to agents: those of its settings at its own gateway, and those of its apps at
// all gateways.
package toolset

import (
	"context"
	"log/slog"
	"maps"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/gateway/apptools"
	"github.com/tandem-actors/tandem/internal/gateway/mcphost"
	"github.com/tandem-actors/tandem/internal/gateway/mcpserver"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// A Config has the tools of a node. The zero Config has none.
type Config struct {
	// Tools are offered by the gateway of this node.
	Tools mcptool.Set
	// AppTools are offered by all gateways. Each item is a result of [apptools.Encode].
	AppTools []value.JSON
}

// CheckTools returns a usage error if a tool is invalid.
func (c *Config) CheckTools() error {
	if err := c.Tools.Check(); err != nil {
		return usererr.Errorf(usererr.Usage, "correct the settings file; tandem config checks it", "tools.%w", err)
	}
	return nil
}

// A Set implements runner.Toolset. The zero Set has no tools of its own, but serves those of the apps of other nodes. It is
// not safe for concurrent use.
type Set struct {
	tools     mcptool.Set
	appTools  []value.JSON
	server    *mcpserver.Server // nil if the node has no gateway
	announcer apptools.Announcer
}

// Replace makes s offer the tools of c, which must have passed [Config.CheckTools], and logs those that do not fit the
// node's pools. Other gateways learn of the change only by [Set.Announce].
func (s *Set) Replace(c Config, pools map[string]pool.Config, log *slog.Logger) {
	for _, warning := range c.Tools.Warnings(pools) {
		// Log: A [tool](agents.md) does not fit its pool, or its schema contradicts itself. `reason` says what to
		// change.
		log.Warn("calls of a tool will fail", slog.String("reason", "tools."+warning))
	}
	s.tools, s.appTools = maps.Clone(c.Tools), c.AppTools
	for name, t := range s.tools {
		t.ActorAllows = pools[t.ActorOf(name)].Allow
		s.tools[name] = t
	}
	if s.server != nil {
		s.server.SetTools(s.tools)
	}
}

// NewServer implements runner.Toolset.
func (s *Set) NewServer(host mcphost.Host) mcphost.Server {
	s.server = mcpserver.New(host)
	s.server.SetTools(s.tools)
	return s.server
}

// Announce implements runner.Toolset.
func (s *Set) Announce(ctx context.Context, n *cluster.Node) error {
	return s.announcer.Set(ctx, n, s.appTools)
}
