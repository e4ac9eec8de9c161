package gateway

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	tokens "github.com/tandem-actors/tandem/internal/keys"
	"github.com/tandem-actors/tandem/internal/web"
)

// The gateway serves every version of the Model Context Protocol without state. Clients of versions
// before 2026-07-28 expect a session, and cancel a call by another request in it. They get a session
// id that holds all there is to know, and the id of a call is a hash of that and its own. So any
// gateway can take any request, also after a restart, and there are no sessions to bound or expire.

const (
	pathMCP       = "/mcp"
	headerSession = "Mcp-Session-Id"

	// reasonTime is how long the work of a client with a session goes on after a disconnect. Such a
	// client may close its request just before it says why.
	reasonTime = 100 * time.Millisecond

	maxClientName = 64 // bytes
)

// newMCP returns the handler of the SDK, with all tools.
func (g *Gateway) newMCP() http.Handler {
	server := mcp.NewServer(&mcp.Implementation{Name: "tandem", Version: g.cfg.Version}, &mcp.ServerOptions{
		Capabilities: &mcp.ServerCapabilities{Tools: &mcp.ToolCapabilities{}},                               // The list never changes.
		SetCacheable: func(_ context.Context, _ mcp.Request, c *mcp.Cacheable) { c.CacheScope = "private" }, // It depends on the token.
	})
	g.addTools(server)
	server.AddReceivingMiddleware(g.hideTools)
	return mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{
		Stateless:                  true,
		DisableLocalhostProtection: true, // The guard does that, and lets in proxies where there are tokens.
		MaxRequestBodyBytes:        -1,   // serveMCP has read the body.
	})
}

// describeMCP adds the route to the description of the API.
func describeMCP(api huma.API) {
	api.OpenAPI().AddOperation(&huma.Operation{
		OperationID: "mcp", Method: http.MethodPost, Path: pathMCP, Summary: "Use tools by the Model Context Protocol",
		Description: "The Streamable HTTP transport of MCP, for the tools in the settings of the node. When a client cancels a call or disconnects, the work is canceled.",
		RequestBody: &huma.RequestBody{Description: "A JSON-RPC message.", Content: map[string]*huma.MediaType{web.JSON: {}}},
		Responses: map[string]*huma.Response{
			"200": {Description: "Progress, then the response.", Content: map[string]*huma.MediaType{web.SSE: {}}},
			"202": {Description: "The notification was accepted."},
		},
	})
}

// serveMCP answers a request of an MCP client.
func (g *Gateway) serveMCP(w http.ResponseWriter, r *http.Request) error {
	if refusal := web.Require(r.Context(), tokens.Tools); refusal != nil {
		return refusal
	}
	if len(g.cfg.Tools) == 0 {
		return web.Problemf(http.StatusNotFound, "no-tools", "this node offers no tools").WithHint("list them under tools: in its settings file")
	}
	n, err := g.ready()
	if err != nil {
		return err
	}
	body := g.newBody(r)
	defer body.free()
	messages, err := body.readMessages(w, r)
	if err != nil {
		return err
	}
	r = r.WithContext(web.WithOwnScope(r.Context(), tokens.Tools))
	x := &exchange{ResponseWriter: w, request: r, node: n, session: r.Header.Get(headerSession), isBatch: len(messages) > 1}
	if !x.isBatch { // The SDK does not tell a tool which message it answers.
		x.id, x.kill = x.idOf(messages[0].ID), messages[0].Params.Meta.Kill
	}
	for _, m := range messages {
		switch m.Method {
		case methodInitialize:
			name := m.Params.ClientInfo.Name
			w.Header().Set(headerSession, rand.Text()+"."+base64.RawURLEncoding.EncodeToString([]byte(name[:min(len(name), maxClientName)])))
		case methodCancel:
			g.cancelCall(x, x.idOf(m.Params.RequestID), m.Params.Reason, m.Params.Meta.Kill)
		}
	}
	w.Header().Set("X-Accel-Buffering", "no") // As for every stream.
	r = r.WithContext(context.WithValue(r.Context(), exchangeKey{}, x))
	r.Body = io.NopCloser(bytes.NewReader(body.data))
	g.mcp.ServeHTTP(x, r) // It waits for the tool.
	return nil
}

// cancelCall cancels the call with that id, through whichever gateway it runs.
func (g *Gateway) cancelCall(x *exchange, id identity.UUID, reason string, kill bool) {
	if id == (identity.UUID{}) {
		return
	}
	cause := fmt.Errorf("%.1024s", cmp.Or(reason, "the client canceled the call"))
	if kill {
		cause = cluster.Kill(cause)
	}
	if g.jobs.cancelCall(id, cause) && !kill { // A kill may follow another cancel, and then has to go to the worker's node.
		return
	}
	search := func(ctx context.Context, pauses ...time.Duration) {
		for _, pause := range pauses {
			select {
			case <-time.After(pause):
			case <-ctx.Done():
				return
			}
			if _, err := x.node.CancelID(ctx, id.String(), cause); err == nil { // A notification has no answer.
				return
			}
		}
	}
	ctx := named(context.WithoutCancel(x.caller(nil)), x.node)
	if !g.background.Go(ctx, func(ctx context.Context) { search(ctx, cancelPauses...) }) { // Some clients send nothing else until they are answered.
		search(ctx, 0)
	}
}

// cancelPauses are the times before each search for a call at other gateways. The call may still be on its way.
var cancelPauses = []time.Duration{0, 100 * time.Millisecond, 300 * time.Millisecond, time.Second, 3 * time.Second}

// An exchange is one request of an MCP client, with its answer. Both the SDK and heartbeats write to it.
type exchange struct {
	http.ResponseWriter
	request *http.Request
	node    *cluster.Node
	session string        // Empty for the newest version.
	id      identity.UUID // For the job of a call; zero if any will do.
	kill    bool          // The disconnect that ends the call leaves no time to clean up.
	isBatch bool          // The request has several messages, whose handlers run at the same time.

	mu sync.Mutex // Guards the writer.
}

type exchangeKey struct{}

// idOf returns the id for the call with that id of JSON-RPC, or zero if there is no session. It
// depends on the token's owner, so that a stolen session id cancels nothing.
func (x *exchange) idOf(call json.RawMessage) identity.UUID {
	if x.session == "" || len(call) == 0 {
		return identity.UUID{}
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %s", web.Owner(x.request.Context()), x.session, call))
	return identity.UUID(sum[:])
}

// caller returns the ctx of the request, with the name of the client's program as the claim for whom
// it asks, unless a header makes another. info may be nil.
func (x *exchange) caller(info *mcp.Implementation) context.Context {
	ctx := x.request.Context()
	_, encoded, _ := strings.Cut(x.session, ".")
	name, _ := base64.RawURLEncoding.DecodeString(encoded)
	if info != nil {
		name = []byte(info.Name)
	}
	claimed := web.For(ctx, string(name))
	if x.request.Header.Get(web.HeaderFor) != "" || identity.CheckNewName(web.Caller(claimed)) != nil {
		return ctx
	}
	return claimed
}

// watch cancels j when its client disconnects, until stop. No stream can be resumed here, so the
// result could reach nobody.
func (x *exchange) watch(j *job) (stop func() bool) {
	return context.AfterFunc(x.request.Context(), func() {
		if x.session != "" {
			select {
			case <-time.After(reasonTime):
			case <-j.ctx.Done():
			}
		}
		j.left()
	})
}

// Write implements [io.Writer].
func (x *exchange) Write(data []byte) (int, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.ResponseWriter.Write(data)
}

// FlushError sends what was written, see [http.ResponseController].
func (x *exchange) FlushError() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	return http.NewResponseController(x.ResponseWriter).Flush()
}

// beat writes a comment into the stream of a call, so that proxies keep waiting.
func (x *exchange) beat() {
	_, _ = io.WriteString(x, ": "+frameHeartbeat+"\n\n") // If it fails, the request ends.
	_ = x.FlushError()
}
