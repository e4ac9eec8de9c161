package mcpserver

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A work runs a call whose arguments fit its tool. If it fails, the answer is made from the error and the output in c.
type work func(ctx context.Context, c *toolCall) (*mcp.CallToolResult, error)

// An entry is a tool that the server offers.
type entry struct {
	*mcptool.Prepared
	work     work
	forRuns  bool // the server has added the tool, for the runs of other tools
	isAbsent bool // its pool is expected back: lists leave it out, and calls wait
}

// A catalog has the tools of a server. The zero catalog has none.
type catalog struct {
	mu        sync.Mutex  // guards the fields below, and the tools of the SDK
	settings  mcptool.Set // nil if there never were any tools
	announced mcptool.Set // the tools of apps on any node
	absent    mcptool.Set // those of apps that are expected back
	sources   map[string]*source
	runTools  map[string]entry // nil until a tool starts runs; they then stay, because runs outlive their tool
	entries   map[string]entry
}

// SetTools replaces the tools, which must have passed [mcptool.Set.Check], and notifies the clients that listen for
// that. Running calls go on.
func (s *Server) SetTools(tools mcptool.Set) {
	c := &s.catalog
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(tools) == 0 && c.settings == nil {
		return
	}
	old := c.sources
	c.settings, c.sources = mcptool.Set{}, map[string]*source{}
	for name, t := range tools {
		c.settings[name] = t
		if t.Detach && c.runTools == nil {
			c.runTools = s.runTools()
		}
		if t.From != "" {
			c.sources[t.From] = old[t.From]
			if old[t.From] == nil {
				c.sources[t.From] = newSource(t.From)
			}
		}
	}
	s.publish()
}

// setAnnounced replaces the tools that nodes announce.
func (s *Server) setAnnounced(tools, absent mcptool.Set) {
	c := &s.catalog
	c.mu.Lock()
	defer c.mu.Unlock()
	c.announced, c.absent = tools, absent
	if c.settings == nil {
		c.settings = mcptool.Set{}
	}
	for _, t := range tools {
		if t.Detach && c.runTools == nil {
			c.runTools = s.runTools()
		}
	}
	s.publish()
}

// IsUsed reports whether s has ever had tools. A server whose tools were all removed may still have calls to cancel.
// From the first call on, s follows the tools that the cluster of n announces. If it has none, it waits for them.
func (s *Server) IsUsed(ctx context.Context, n *cluster.Node) bool {
	s.apps.Start(n)
	if !s.catalog.isUsed() {
		s.apps.Refresh(ctx, n, time.Now())
	}
	return s.catalog.isUsed()
}

func (c *catalog) isUsed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.settings != nil
}

// setListed stores the tools that the MCP server of from has listed.
func (s *Server) setListed(from *source, listed []json.RawMessage) {
	s.catalog.mu.Lock()
	defer s.catalog.mu.Unlock()
	if !reflect.DeepEqual(from.listed, listed) {
		from.listed = listed
		s.publish()
	}
}

// publish makes the entries from the settings, from what MCP servers have listed, and from announced tools. The first
// of these wins a name. publish tells the SDK what has changed. The catalog's mu is held.
func (s *Server) publish() {
	c, entries := &s.catalog, map[string]entry{}
	maps.Copy(entries, c.runTools)
	for name, t := range c.settings {
		if t.From == "" {
			prepared, _ := t.Prepare(name) // Set.Check has ruled out an error.
			entries[name] = entry{Prepared: prepared, work: useTool}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(c.settings)) {
		t := c.settings[key]
		if t.From == "" || c.sources[t.From].listed == nil {
			continue
		}
		served, errs := t.Served(c.sources[t.From].listed)
		for _, p := range served {
			if name := p.Listed.Name; entries[name].Prepared != nil || name == mcptool.RunCancel {
				errs = append(errs, fmt.Errorf("another tool has the name %q; set prefix, or leave one out with only", name))
			} else {
				entries[name] = entry{Prepared: p, work: useTool}
			}
		}
		for _, err := range errs {
			s.cfg.Logger.Warn("tool not offered", slog.String("reason", fmt.Sprintf("tools.%s: %v", key, err)))
		}
	}
	c.addAnnounced(entries, c.announced, false)
	c.addAnnounced(entries, c.absent, true)
	for name := range c.entries {
		if entries[name].Prepared == nil {
			s.sdk.RemoveTools(name)
		}
	}
	for name, e := range entries {
		if old, ok := c.entries[name]; !ok || !old.isSameTool(e) {
			s.sdk.AddTool(e.Listed, s.handleCall)
		}
	}
	c.entries = entries
}

// isSameTool reports whether other can replace e without telling clients that the list of tools has changed.
func (e entry) isSameTool(other entry) bool {
	return e.isAbsent == other.isAbsent && reflect.DeepEqual(e.Tool, other.Tool) && reflect.DeepEqual(e.Listed, other.Listed)
}

// addAnnounced adds those of tools to entries whose names are free. c.mu is held.
func (c *catalog) addAnnounced(entries map[string]entry, tools mcptool.Set, isAbsent bool) {
	for name, t := range tools {
		if entries[name].Prepared != nil {
			continue
		}
		prepared := c.entries[name].Prepared
		if prepared == nil || !reflect.DeepEqual(prepared.Tool, t) { // Schemas take long to parse.
			prepared, _ = t.Prepare(name) // The watcher has ruled out an error.
		}
		entries[name] = entry{Prepared: prepared, work: useTool, isAbsent: isAbsent}
	}
}

// find returns the tool of that name.
func (c *catalog) find(name string) (entry, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.entries[name]
	return e, ok
}

// shows reports whether owner sees the named tool.
func (c *catalog) shows(owner, name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.entries[name]
	if !ok || e.isAbsent || !e.Allows(owner) {
		return false
	}
	if !e.forRuns {
		return true
	}
	return c.settings.AllowsRuns(owner) || c.announced.AllowsRuns(owner) || c.absent.AllowsRuns(owner)
}

// callable returns the named tool if owner may call it. The error is that for an unknown tool, so that it does not
// reveal which tools exist.
func (c *catalog) callable(owner, name string) (entry, error) {
	if e, ok := c.find(name); ok && e.Allows(owner) {
		// An owner can always cancel runs, also those of a tool that was taken away since.
		worksUnlisted := name == mcptool.RunCancel || e.isAbsent
		if worksUnlisted || c.shows(owner, name) {
			return e, nil
		}
	}
	return entry{}, &jsonrpc.Error{Code: jsonrpc.CodeInvalidParams, Message: fmt.Sprintf("unknown tool %.64q", name)}
}

// owner returns the owner of the token of x.
func (x *exchange) owner() string { return job.Owner(web.Caller(x.request.Context())) }

// selectTools brings the tools of MCP servers up to date for the requests that need them. It also makes the tools that
// a client may not use look as if they did not exist.
func (s *Server) selectTools(next mcp.MethodHandler) mcp.MethodHandler {
	return func(ctx context.Context, method string, req mcp.Request) (mcp.Result, error) {
		x := exchangeOf(ctx)
		switch req := req.(type) {
		case *mcp.ListToolsRequest:
			s.refresh(x, time.Now())
		case *mcp.CallToolRequest:
			if !s.catalog.shows(x.owner(), req.Params.Name) { // The client may have got its list from another gateway.
				s.refresh(x, time.Now())
			}
			if _, err := s.catalog.callable(x.owner(), req.Params.Name); err != nil {
				return nil, err
			}
		}
		result, err := next(ctx, method, req)
		if list, ok := result.(*mcp.ListToolsResult); ok && err == nil {
			list.Tools = slices.DeleteFunc(list.Tools, func(t *mcp.Tool) bool { return !s.catalog.shows(x.owner(), t.Name) })
		}
		return result, err
	}
}
