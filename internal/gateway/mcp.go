package gateway

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/mcphost"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/serve/web"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
)

const pathMCP = "/mcp"

// An MCP request within these limits reserves no memory unless it starts work. So a cancel is never refused for load.
const (
	smallBytes  = 64 << 10
	smallValues = 256
)

// newMCP returns the server for MCP clients, or nil if the gateway has none.
func (g *Gateway) newMCP() mcphost.Server {
	if g.cfg.Tools == nil {
		return nil
	}
	return g.cfg.Tools(mcphost.Host{
		Jobs: &g.jobs, Listeners: &g.listens, StopRun: g.stopRunForMCP, Lineage: g.lineageOf,
		Origin: g.withOrigin, Logger: g.cfg.Logger,
		Room:    func(request context.Context) runs.Room { return answerRoom{g.newOutput(request), costMCP} },
		Version: g.cfg.Version, Heartbeat: g.cfg.Heartbeat, MaxWait: g.cfg.MaxWait, MaxWatch: g.cfg.MaxContexts,
	})
}

// describeMCP adds the route to the description of the API.
func describeMCP(routes huma.API) {
	routes.OpenAPI().AddOperation(&huma.Operation{
		OperationID: "mcp", Method: http.MethodPost, Path: pathMCP, Summary: "Use tools by the Model Context Protocol",
		Description: "The Streamable HTTP transport of MCP, for the tools in the settings of the node. When a client cancels a call or disconnects, the work is canceled.",
		RequestBody: &huma.RequestBody{Description: "A JSON-RPC message.", Content: map[string]*huma.MediaType{web.JSON: {}}},
		Errors:      []int{404, 413, 429, 503},
		Responses: map[string]*huma.Response{
			"200": {Description: "Progress, then the response.", Content: map[string]*huma.MediaType{web.SSE: {}, web.JSON: {}}, Headers: map[string]*huma.Param{
				headerContext: {Description: "Id of the context of a tool's call.", Schema: &huma.Schema{Type: huma.TypeString}},
			}},
			"202": {Description: "The notification was accepted."},
			"400": {Description: "The request is not valid MCP.", Content: map[string]*huma.MediaType{web.JSON: {}, "text/plain": {}}},
			"404": {Description: "There is no such method, or no tool at all.", Content: map[string]*huma.MediaType{web.JSON: {}}},
			"415": {Description: "The body is not of the type application/json.", Content: map[string]*huma.MediaType{"text/plain": {}}},
		},
	})
}

// serveMCP answers a request of an MCP client.
func (g *Gateway) serveMCP(w http.ResponseWriter, r *http.Request) error {
	if refusal := web.Require(r.Context(), tokens.Tools); refusal != nil {
		return refusal
	}
	n, err := g.ready()
	if err != nil {
		return err
	}
	if g.mcp == nil || !g.mcp.IsUsed(r.Context(), n) {
		return web.Problemf(http.StatusNotFound, "no-tools", "this node offers no tools").
			WithHint("list them under tools: in its settings file, or serve a Python app that has tools")
	}
	body := g.newBody(r.Context())
	defer body.Free()
	body.Unmetered = smallBytes
	if err := body.Load(w, r, g.cfg.MaxBody, costMCP); err != nil {
		return err
	}
	values := value.CountValues(body.Data)
	cost := costMCP*int64(len(body.Data)) + costValue*max(0, values-smallValues)
	if len(body.Data) > smallBytes || values > smallValues {
		if err := body.Reserve(cost); err != nil {
			return err
		}
	}
	// Work holds its body for long, so a small one counts, too.
	return g.mcp.Serve(w, r, n, body.Data, func() error { return body.Reserve(cost) })
}

// stopRunForMCP implements [mcphost.Host].StopRun.
func (g *Gateway) stopRunForMCP(ctx context.Context, n *cluster.Node, id, reason string, kill, tree bool) (runs.Stopped, error) {
	return g.stopRun(ctx, n, id, api.Why{Reason: reason, Kill: kill, Tree: tree}, 0)
}
