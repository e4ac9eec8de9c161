// Package mcpworker makes an existing MCP server with the stdio transport look like a worker.
//
// A [Server] runs in the process of the node. It speaks the protocol of package worker with a pool, and turns each job
// into one call of a tool. The pool starts and ends the server's processes.
//
// MCP has no answer to a cancel, so nobody can tell whether a server has stopped a call. The pool therefore ends the
// server after each cancel.
//
// The package has its own client of JSON-RPC. That of the SDK drops members that it does not know, and ends the MCP
// session at the first line of output that is no message, which many servers print.
package mcpworker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/worker"
)

// ToolsEndpoint is the name of the endpoint at which a pool lists its tools. No tool may have it.
const ToolsEndpoint = "mcp:tools"

// exitWait is how long the last answers of a server that has exited may take to reach the pool.
const exitWait = 250 * time.Millisecond

// A Config says how to talk to a server.
type Config struct {
	// MaxMessage is how many bytes a message of the server may have.
	MaxMessage int
	// PingInterval is the time between two pings; zero turns them off. PingTimeout is how long the answer may take.
	PingInterval, PingTimeout time.Duration
	// PingBusy also pings a server that runs calls.
	PingBusy bool
	// Log gets the server's log messages and the lines of its output that are no messages, one line for each Write.
	Log io.Writer
}

// A Server is the node's side of one MCP server. Call [Server.AwaitReady], then [Server.Serve], and in any case
// [Server.Close].
type Server struct {
	cfg    Config
	rpc    *conn
	exited <-chan struct{}

	// AwaitReady sets these fields.
	meta         object // what the _meta of each request has; only servers without a handshake need any
	names        []string
	tools        []json.RawMessage
	answersPings atomic.Bool

	active  atomic.Int64 // how many jobs run
	pinging sync.RWMutex // held during a ping of an idle server, so that no call can delay the answer
}

type object = map[string]any

// New returns the Server for a program with these standard streams, which it closes. exited is closed when all
// processes of the program have ended.
func New(stdin io.WriteCloser, stdout io.ReadCloser, exited <-chan struct{}, cfg Config) *Server {
	return &Server{cfg: cfg, rpc: newConn(stdin, stdout, cfg.MaxMessage, cfg.Log), exited: exited}
}

// Close closes the streams of the program.
func (s *Server) Close() { s.rpc.close() }

// These are the newest versions of MCP with a handshake and without one. Tools are called alike in all earlier ones.
const (
	handshakeVersion = "2025-11-25"
	statelessVersion = "2026-07-28"
)

// AwaitReady greets the server and gets its tools. The error matches [io.EOF] if the program has closed its output.
func (s *Server) AwaitReady(ctx context.Context) error {
	client := object{"name": "tandem", "version": "1"}
	_, err := s.rpc.call(ctx, "initialize", object{"protocolVersion": handshakeVersion, "capabilities": object{}, "clientInfo": client}, nil)
	refusal, isRefused := errors.AsType[*rpcError](err)
	switch {
	// Newer servers may have no handshake, and expect its contents in every request instead.
	case isRefused:
		const prefix = "io.modelcontextprotocol/"
		s.meta = object{prefix + "protocolVersion": statelessVersion, prefix + "clientInfo": client, prefix + "clientCapabilities": object{}}
	case err != nil:
		return fmt.Errorf("it has not answered the request initialize of MCP: %w", err)
	default:
		s.rpc.notify("notifications/initialized", object{})
	}
	// Find out whether the server answers pings at all. One that ignores them must not be taken for frozen later.
	s.rpc.probe("ping", s.params(object{}), func() { s.answersPings.Store(true) })
	var skipped []string
	// Some servers add tools when they are greeted. So list them again, up to three times in all, if the server
	// announced a change meanwhile. The -1 forces the first round.
	for try, changes := 0, int64(-1); try < 3 && changes != s.rpc.changes.Load(); try++ {
		changes = s.rpc.changes.Load()
		// If the server does not work without the handshake either, its refusal is the likely cause.
		if skipped, err = s.listTools(ctx); err != nil && isRefused {
			return fmt.Errorf("it has refused the request initialize of MCP: %w", refusal)
		} else if err != nil {
			return fmt.Errorf("it has not listed its tools: %w", err)
		}
	}
	for _, why := range skipped {
		fmt.Fprintln(s.cfg.Log, why)
	}
	if len(s.names) == 0 {
		return errors.New("it has no tools, and a pool offers nothing else of an MCP server")
	}
	return nil
}

// params adds the member _meta to the parameters of a request, and returns them. It holds what a server without a
// handshake needs in each request, as a copy to which callers may add.
func (s *Server) params(params object) object {
	meta := object{}
	maps.Copy(meta, s.meta)
	params["_meta"] = meta
	return params
}

// listTools reads all pages of the server's tools into s.names and s.tools. It leaves out the tools that no job could
// call, and returns a message for each.
func (s *Server) listTools(ctx context.Context) (skipped []string, _ error) {
	s.names, s.tools = nil, nil
	for params, size := (object{}), 0; ; {
		text, err := s.rpc.call(ctx, "tools/list", s.params(params), nil)
		var page struct {
			Tools      []json.RawMessage
			NextCursor string
		}
		if err == nil {
			err = json.Unmarshal(text, &page)
		}
		// All pages together get the limit of one message, so that an endless list cannot fill the memory.
		if size += len(text); err == nil && size > s.cfg.MaxMessage {
			err = fmt.Errorf("the list has more than %d bytes", s.cfg.MaxMessage)
		}
		if err != nil {
			return nil, err
		}
		for _, tool := range page.Tools {
			var t struct {
				Name      string
				Execution struct{ TaskSupport string }
			}
			isValid := json.Unmarshal(tool, &t) == nil && identity.CheckName(t.Name) == nil
			// Each tool becomes an endpoint of the pool, which reserves ToolsEndpoint for listing the tools.
			isTaken := t.Name == ToolsEndpoint || slices.Contains(s.names, t.Name)
			switch {
			case !isValid || isTaken:
				skipped = append(skipped, fmt.Sprintf("the tool %.80q is left out, because its name is invalid or taken", t.Name))
			case t.Execution.TaskSupport == "required":
				skipped = append(skipped, fmt.Sprintf("the tool %q is left out, because it can be called only as a task of MCP", t.Name))
			default:
				s.names, s.tools = append(s.names, t.Name), append(s.tools, tool)
			}
		}
		params["cursor"] = page.NextCursor
		if page.NextCursor == "" {
			return skipped, nil
		}
	}
}

// Tools returns the tools as the server has described them, as a JSON list.
func (s *Server) Tools() []byte {
	list, _ := json.Marshal(s.tools) // They were decoded from JSON.
	return list
}

// Serve reads the frames of a pool from in, and writes its own to out. When in ends, it closes the standard input of
// the server, which is how MCP tells a server to exit. If the server stops working, Serve calls failed with the reason,
// which is [io.EOF] if the program has exited. Serve returns soon after the program has ended. It closes in and out.
func (s *Server) Serve(in io.ReadCloser, out io.WriteCloser, concurrency int, failed func(why error)) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { // Ends with ctx.
		// watch returns early only if the server stops answering pings.
		err := s.watch(ctx)
		if ctx.Err() == nil {
			failed(err)
		}
	})
	wg.Go(func() { // Ends with the program.
		why := io.EOF
		select {
		case <-s.exited:
		case <-s.rpc.ended:
			why = s.rpc.failure
		}
		if s.active.Load() > 0 {
			// Let the last answers of running jobs reach the pool before the failure does.
			_ = sleep.For(ctx, exitWait)
		}
		failed(why)
		<-s.exited
		// Close out first. Closing in cancels the running jobs, which must not report that to the pool as their answer.
		_, _ = out.Close(), in.Close()
		cancel()
	})
	var endpoints []worker.Endpoint
	for _, name := range s.names {
		endpoints = append(endpoints, worker.Stream(name, func(jobCtx context.Context, job *worker.Job, arg json.RawMessage) (json.RawMessage, error) {
			s.active.Add(1)
			result, err := s.callTool(jobCtx, job, name, arg)
			switch {
			// Withhold the answer, so that the pool reports the server's exit status, which says more.
			case errors.Is(err, errEnded):
				<-ctx.Done()
			// MCP does not confirm a cancel, so the tool may still run. If the job answered, the pool would take it for
			// stopped, and keep a server that several jobs share. So ask for a replacement, and withhold the answer.
			// The pool replaces an unshared server after every cancel anyway.
			case jobCtx.Err() != nil && concurrency > 1:
				worker.Retire(jobCtx, "a call was canceled")
				<-ctx.Done()
			}
			s.active.Add(-1)
			return result, err
		}))
	}
	_ = worker.ServeConn(worker.NewConn(in, out), concurrency, endpoints...) // The pool notices a broken pipe itself.
	s.rpc.closeInput()
	wg.Wait()
}

// watch pings the server until ctx is done or a ping gets no answer.
//
// A server that never answered the initial ping does not support pings, and gets none. Without PingBusy, only an idle
// server is pinged, and new calls wait meanwhile, so that they cannot delay the answer.
func (s *Server) watch(ctx context.Context) error {
	ping := func() error {
		if !s.cfg.PingBusy {
			s.pinging.Lock()
			defer s.pinging.Unlock()
		}
		if !s.answersPings.Load() || !s.cfg.PingBusy && s.active.Load() > 0 {
			return nil
		}
		ctx, stop := context.WithTimeout(ctx, s.cfg.PingTimeout)
		defer stop()
		_, err := s.rpc.call(ctx, "ping", s.params(object{}), nil) // An error is an answer, too.
		return err
	}
	for s.cfg.PingInterval > 0 && sleep.For(ctx, s.cfg.PingInterval) == nil {
		if errors.Is(ping(), context.DeadlineExceeded) {
			return fmt.Errorf("it did not answer a ping within %v", s.cfg.PingTimeout)
		}
	}
	<-ctx.Done()
	return nil
}
