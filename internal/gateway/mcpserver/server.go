// Package mcpserver offers the tools of a gateway by the Model Context Protocol. The gateway admits the requests and reads
// their bodies. Calls of tools are jobs in its table, so they count toward its limits, and its routes list and cancel them.
//
// The server speaks every version of the protocol without keeping state. Clients of versions before 2026-07-28 expect a
// session, and cancel a call by another request in that session. They get a session id that consists of random text and
// the client's name. The id of a call is a hash of the session id and the JSON-RPC id. So any gateway can take any
// request, also after a restart, and no sessions have to be limited or expired.
package mcpserver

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

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/canceltrace"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/apptools"
	"github.com/tandem-actors/tandem/internal/gateway/mcphost"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/serve/web"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/telemetry"
)

const (
	headerMCPSession = "Mcp-Session-Id"
	headerContext    = "X-Tandem-Context"

	// reasonGrace is how long the work of a client with a session continues after a disconnect. Such a client may close
	// its request just before it sends the cancel that has the reason.
	reasonGrace = 100 * time.Millisecond

	maxClientName = 64 // bytes
)

// A Server answers the requests of MCP clients.
type Server struct {
	cfg        mcphost.Host
	sdk        *mcp.Server
	handler    http.Handler
	catalog    catalog
	apps       *apptools.Watcher
	calls      calls
	background background

	stopped context.Context // done after Stop
	stop    context.CancelFunc
}

// New returns a server without tools.
func New(cfg mcphost.Host) *Server {
	s := &Server{cfg: cfg}
	s.stopped, s.stop = context.WithCancel(context.Background())
	s.apps = apptools.NewWatcher(cfg.Logger, s.setAnnounced)
	s.background.init(cfg.MaxWatch)
	s.sdk = mcp.NewServer(&mcp.Implementation{Name: "tandem", Version: cfg.Version}, &mcp.ServerOptions{
		Capabilities: &mcp.ServerCapabilities{Tools: &mcp.ToolCapabilities{ListChanged: true}},
		// The list depends on the token, so clients must not share it.
		SetCacheable: func(_ context.Context, _ mcp.Request, c *mcp.Cacheable) { c.CacheScope = "private" },
	})
	s.sdk.AddReceivingMiddleware(s.selectTools, s.limitListening)
	s.handler = mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return s.sdk }, &mcp.StreamableHTTPOptions{
		Stateless:                  true,
		DisableLocalhostProtection: true, // web.Guard checks the host, and admits proxies if there are tokens.
		MaxRequestBodyBytes:        -1,   // The gateway has read the body.
	})
	return s
}

// Stop ends the requests that listen for changes. It does not wait.
func (s *Server) Stop() { s.stop() }

// Close ends what goes on after a request was answered, and waits for that.
func (s *Server) Close() {
	s.apps.Close()
	s.background.close()
}

// Serve implements [mcphost.Server]. It returns when the work of r has ended.
func (s *Server) Serve(w http.ResponseWriter, r *http.Request, n *cluster.Node, data []byte, admit func() error) error {
	body, err := ParseBody(data)
	if body.StartsWork() {
		err = admit()
	}
	if err == nil {
		s.answer(w, r, n, body)
	}
	return err
}

// answer answers r, whose messages are those of body.
func (s *Server) answer(w http.ResponseWriter, r *http.Request, n *cluster.Node, body Body) {
	messages := body.messages
	r = r.WithContext(web.WithOwnScope(r.Context(), tokens.Tools))
	x := &exchange{ResponseWriter: w, request: r, node: n, mcpSession: r.Header.Get(headerMCPSession), messages: messages}
	for _, m := range messages {
		switch m.Method {
		// The session id carries the client's name, because later requests do not repeat it; see exchange.caller.
		case methodInitialize:
			name := m.Params.ClientInfo.Name
			w.Header().Set(headerMCPSession, rand.Text()+"."+base64.RawURLEncoding.EncodeToString([]byte(name[:min(len(name), maxClientName)])))
		case methodCancel:
			s.cancelCall(x, &m)
		}
	}
	w.Header().Set("X-Accel-Buffering", "no") // Keep nginx from buffering the stream.
	r = r.WithContext(context.WithValue(r.Context(), exchangeKey{}, x))
	r.Body = io.NopCloser(bytes.NewReader(body.numbered()))
	s.handler.ServeHTTP(x, r)
}

// cancelCall cancels the call that the notification m names, through whichever gateway it runs. x is the request that
// carries m.
func (s *Server) cancelCall(x *exchange, m *envelope) {
	id, kill := x.idOf(m.Params.RequestID), m.Params.Meta.Kill
	if id == (identity.UUID{}) { // Without a session, a client cancels by disconnecting.
		return
	}
	cause := fmt.Errorf("%.1024s", cmp.Or(m.Params.Reason, "the client canceled the call"))
	if kill {
		cause = cluster.Kill(cause)
	}
	ctx := withTrace(context.WithoutCancel(x.caller(nil)), mcp.Meta{"traceparent": m.Params.Meta.Traceparent})
	local := cause
	if !telemetry.Inject(ctx).IsZero() { // Otherwise the cancel joins the trace of the call.
		c := cluster.Canceled{Canceller: identity.ActorID{Name: web.Caller(ctx), UUID: id, Node: x.node.ID().Node}, Cause: cause, Kill: kill}
		var end func()
		ctx, end = x.node.Internal(door.Key{}).CancelTracer().Begin(ctx, c, "")
		defer end()
		c.Wave, c.Span = canceltrace.From(ctx).Step(telemetry.ScopeContext)
		local = &c
	}
	// A kill may follow another cancel, and must then reach the worker's node.
	if s.calls.cancel(id, local) && !kill {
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
	ctx = x.node.Internal(door.Key{}).As(ctx, web.Caller(ctx), cancellerOf(id))
	// Search in the background if possible, because some clients send nothing else until they are answered.
	if !s.background.Go(ctx, func(ctx context.Context) { search(ctx, cancelPauses...) }) {
		search(ctx, 0)
	}
}

// cancelPauses are the delays before each search for a call at other gateways. The search is repeated because the
// cancel may have overtaken the call.
var cancelPauses = []time.Duration{0, 100 * time.Millisecond, 300 * time.Millisecond, time.Second, 3 * time.Second}

// An exchange is one request of an MCP client, with its answer. Both the SDK and heartbeats write to it.
type exchange struct {
	http.ResponseWriter
	request    *http.Request
	node       *cluster.Node
	mcpSession string     // empty in versions without sessions
	messages   []envelope // their handlers run concurrently

	mu      sync.Mutex // guards ResponseWriter and omitted
	omitted []byte     // the text by which Write knows a response to leave out, or nil; see omitResponse
}

// exchangeKey is the context key under which the SDK's handlers find their *exchange.
type exchangeKey struct{}

func exchangeOf(ctx context.Context) *exchange { return ctx.Value(exchangeKey{}).(*exchange) }

// idOf returns the job id for a JSON-RPC id, or zero if there is no session. The id depends on the token's owner, so
// another owner cannot cancel calls with a stolen session id.
func (x *exchange) idOf(call json.RawMessage) identity.UUID {
	if x.mcpSession == "" || len(call) == 0 {
		return identity.UUID{}
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %s", web.Owner(x.request.Context()), x.mcpSession, call))
	return identity.UUID(sum[:])
}

// caller returns the context of the request, with the name of the client's program added to the caller's name, as in
// alice/editor. The header X-Tandem-For takes precedence, and an invalid name is ignored. info may be nil.
func (x *exchange) caller(info *mcp.Implementation) context.Context {
	ctx := x.request.Context()
	_, encoded, _ := strings.Cut(x.mcpSession, ".") // Serve has put the name from initialize there.
	name, _ := base64.RawURLEncoding.DecodeString(encoded)
	if info != nil {
		name = []byte(info.Name)
	}
	whom := string(name)
	if whom != "" && web.Owner(ctx) == "" { // Without tokens, For would replace the owner, too.
		whom = web.Caller(ctx) + "/" + whom
	}
	claimed := web.For(ctx, whom)
	if cmp.Or(x.request.Header.Get(web.HeaderFor), x.request.Header.Get(web.HeaderAs)) != "" || identity.CheckNewName(web.Caller(claimed)) != nil {
		return ctx
	}
	return claimed
}

// watch cancels j if its client disconnects before stop is called. Streams cannot be resumed here, so the client could
// never get the result. With kill, the work then gets no time to clean up.
func (x *exchange) watch(j *job.Job, kill bool) (stop func() bool) {
	return context.AfterFunc(x.request.Context(), func() {
		if x.mcpSession != "" { // A cancel with a reason may follow; see reasonGrace.
			select {
			case <-time.After(reasonGrace):
			case <-j.Context().Done():
			}
		}
		cause := api.Disconnected(x.request.Context())
		if kill {
			cause = cluster.Kill(cause)
		}
		j.Cancel(j.Cause(cause))
	})
}

// Write implements [io.Writer].
func (x *exchange) Write(data []byte) (int, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.omitted != nil && bytes.Contains(data, x.omitted) {
		return len(data), nil
	}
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
	_, _ = io.WriteString(x, ": heartbeat\n\n") // If it fails, the request ends.
	_ = x.FlushError()
}
