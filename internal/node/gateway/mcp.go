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

// The gateway serves every version of the Model Context Protocol without keeping state. Clients of versions before
// 2026-07-28 expect a session, and cancel a call by another request in that session. They get a session id that
// consists of random text and the client's name. The id of a call is a hash of the session id and the JSON-RPC id. So
// any gateway can take any request, also after a restart, and no sessions have to be limited or expired.

const (
	pathMCP       = "/mcp"
	headerSession = "Mcp-Session-Id"

	// reasonGrace is how long the work of a client with a session continues after a disconnect. Such a client may close
	// its request just before it sends the cancel that has the reason.
	reasonGrace = 100 * time.Millisecond

	maxClientName = 64 // bytes
)

// newMCP returns the handler of the SDK, with all tools.
func (g *Gateway) newMCP() http.Handler {
	server := mcp.NewServer(&mcp.Implementation{Name: "tandem", Version: g.cfg.Version}, &mcp.ServerOptions{
		Capabilities: &mcp.ServerCapabilities{Tools: &mcp.ToolCapabilities{ListChanged: true}},
		// The list depends on the token, so clients must not share it.
		SetCacheable: func(_ context.Context, _ mcp.Request, c *mcp.Cacheable) { c.CacheScope = "private" },
	})
	g.mcpServer = server
	g.SetTools(g.cfg.Tools)
	server.AddReceivingMiddleware(g.hideTools, g.limitListening)
	return mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{
		Stateless:                  true,
		DisableLocalhostProtection: true, // web.Guard checks the host, and admits proxies if there are tokens.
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
	if g.tools.Load() == nil { // A gateway whose tools were all removed may still have calls to cancel.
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
		// The session id carries the client's name, because later requests do not repeat it; see exchange.caller.
		case methodInitialize:
			name := m.Params.ClientInfo.Name
			w.Header().Set(headerSession, rand.Text()+"."+base64.RawURLEncoding.EncodeToString([]byte(name[:min(len(name), maxClientName)])))
		case methodCancel:
			g.cancelCall(x, x.idOf(m.Params.RequestID), m.Params.Reason, m.Params.Meta.Kill)
		}
	}
	w.Header().Set("X-Accel-Buffering", "no") // Keep nginx from buffering the stream.
	r = r.WithContext(context.WithValue(r.Context(), exchangeKey{}, x))
	r.Body = io.NopCloser(bytes.NewReader(body.data))
	g.mcp.ServeHTTP(x, r) // It returns when the tool has ended.
	return nil
}

// cancelCall cancels the call with that id, through whichever gateway it runs. x is the request that carries the
// cancel. With kill, the work gets no time to clean up.
func (g *Gateway) cancelCall(x *exchange, id identity.UUID, reason string, kill bool) {
	if id == (identity.UUID{}) { // Without a session, a client cancels by disconnecting.
		return
	}
	cause := fmt.Errorf("%.1024s", cmp.Or(reason, "the client canceled the call"))
	if kill {
		cause = cluster.Kill(cause)
	}
	// A kill may follow another cancel, and must then reach the worker's node.
	if g.jobs.cancelCall(id, cause) && !kill {
		return
	}
	search := func(ctx context.Context, pauses ...time.Duration) {
		for _, pause := range pauses {
			select {
			case <-time.After(pause):
			case <-ctx.Done():
				return
			}
			// A notification has no answer to report an error in.
			if _, err := x.node.CancelID(ctx, id.String(), cause); err == nil {
				return
			}
		}
	}
	ctx := asClient(context.WithoutCancel(x.caller(nil)), x.node)
	// Search in the background if possible, because some clients send nothing else until they are answered.
	if !g.background.Go(ctx, func(ctx context.Context) { search(ctx, cancelPauses...) }) {
		search(ctx, 0)
	}
}

// cancelPauses are the delays before each search for a call at other gateways. The search is repeated because the
// cancel may have overtaken the call.
var cancelPauses = []time.Duration{0, 100 * time.Millisecond, 300 * time.Millisecond, time.Second, 3 * time.Second}

// An exchange is one request of an MCP client, with its answer. Both the SDK and heartbeats write to it.
type exchange struct {
	http.ResponseWriter
	request *http.Request
	node    *cluster.Node
	session string        // empty in versions without sessions
	id      identity.UUID // id for the job of a call; zero to generate one
	kill    bool          // a disconnect leaves the work no time to clean up
	isBatch bool          // the request has several messages, whose handlers run concurrently

	mu sync.Mutex // guards ResponseWriter
}

// exchangeKey is the context key under which the SDK's handlers find their *exchange.
type exchangeKey struct{}

// idOf returns the job id for a JSON-RPC id, or zero if there is no session. The id depends on the token's owner, so
// another owner cannot cancel calls with a stolen session id.
func (x *exchange) idOf(call json.RawMessage) identity.UUID {
	if x.session == "" || len(call) == 0 {
		return identity.UUID{}
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %s", web.Owner(x.request.Context()), x.session, call))
	return identity.UUID(sum[:])
}

// caller returns the context of the request, with the name of the client's program added to the caller's name, as in
// alice/editor. The header X-Tandem-For takes precedence, and an invalid name is ignored. info may be nil.
func (x *exchange) caller(info *mcp.Implementation) context.Context {
	ctx := x.request.Context()
	_, encoded, _ := strings.Cut(x.session, ".") // serveMCP has put the name from initialize there.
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

// watch cancels j if its client disconnects before stop is called. Streams cannot be resumed here, so the client could
// never get the result.
func (x *exchange) watch(j *job) (stop func() bool) {
	return context.AfterFunc(x.request.Context(), func() {
		if x.session != "" { // A cancel with a reason may follow; see reasonGrace.
			select {
			case <-time.After(reasonGrace):
			case <-j.ctx.Done():
			}
		}
		j.disconnected()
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

// heartbeat writes a comment into the stream of a call, so that proxies keep waiting.
func (x *exchange) heartbeat() {
	_, _ = io.WriteString(x, ": "+frameHeartbeat+"\n\n") // If it fails, the request ends.
	_ = x.FlushError()
}
