package mcpserver

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/node/invoke"
	"github.com/tandem-actors/tandem/internal/node/mcptool"
	"github.com/tandem-actors/tandem/internal/node/runs"
	"github.com/tandem-actors/tandem/internal/value"
	"github.com/tandem-actors/tandem/internal/web"
	"github.com/tandem-actors/tandem/journal"
)

// These are the JSON Schemas for the arguments of run_status and run_cancel.
const (
	statusInput = `{"type": "object", "additionalProperties": false, "required": ["id"], "properties": {
		"id": {"type": "string", "description": "The id of the run."},
		"wait": {"type": "number", "minimum": 0, "maximum": 3600, "description": "How many seconds to wait for its end first."}}}`
	cancelInput = `{"type": "object", "additionalProperties": false, "required": ["id"], "properties": {
		"id": {"type": "string", "description": "The id of the run."},
		"reason": {"type": "string", "maxLength": 1024, "description": "Why. Everyone involved is told."},
		"kill": {"type": "boolean", "description": "Kill its processes at once, without time to clean up."}}}`
)

// SetTools replaces the tools, which must have passed [mcptool.Set.Check], and notifies the clients that listen for
// that. Running calls go on. SetTools must not be called concurrently with itself.
func (s *Server) SetTools(tools mcptool.Set) {
	old := s.offered()
	if len(old)+len(tools) == 0 || reflect.DeepEqual(old, tools) { // DeepEqual tells nil from an empty set.
		return
	}
	s.tools.Store(&tools)
	for name := range old { // The tools for runs stay, because runs outlive the tool that started them.
		if _, stays := tools[name]; !stays {
			s.sdk.RemoveTools(name)
		}
	}
	// add offers t under that name, replacing any earlier version. work runs a call whose arguments fit schema.
	add := func(name string, t mcptool.Tool, schema string, work func(context.Context, *toolCall) error) {
		resolved, err := mcptool.ParseSchema(schema)
		if err != nil {
			panic("BUG: " + err.Error())
		}
		t.Actor, t.Endpoint = cmp.Or(t.Actor, name), cmp.Or(t.Endpoint, "run")
		handle := s.toolHandler(t, resolved, work)
		s.sdk.AddTool(&mcp.Tool{Name: name, Description: t.Description, InputSchema: json.RawMessage(schema)},
			func(ctx context.Context, req *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
				// During SetTools, hideTools may have checked another version of this tool.
				if err := checkTool(ctx, tools, name); err != nil {
					return nil, err
				}
				return handle(ctx, req)
			})
	}
	for name, t := range tools {
		schema, _ := t.InputSchema() // Set.Check has ruled out an error.
		add(name, t, schema, s.useTool)
		if t.Detach {
			add(mcptool.RunStatus, mcptool.Tool{Description: "Shows the state of a run, its latest output and its result."}, statusInput, s.runStatus)
			add(mcptool.RunCancel, mcptool.Tool{Description: "Cancels a run, and returns when all of its processes have ended."}, cancelInput, s.runCancel)
		}
	}
}

// offered returns the current tools.
func (s *Server) offered() mcptool.Set {
	if tools := s.tools.Load(); tools != nil {
		return *tools
	}
	return nil
}

// clientOf returns the owner of the request that the SDK handles with ctx.
func clientOf(ctx context.Context) string {
	owner, _, _ := strings.Cut(web.Caller(ctx.Value(exchangeKey{}).(*exchange).request.Context()), "/")
	return owner
}

// checkTool returns an error unless the client may call the named one of tools. The error is that for an unknown tool,
// so that it does not reveal which tools exist.
func checkTool(ctx context.Context, tools mcptool.Set, name string) error {
	// An owner can always cancel runs, also those of a tool that was taken away since.
	if name != mcptool.RunCancel && !tools.Allows(clientOf(ctx), name) {
		return &jsonrpc.Error{Code: jsonrpc.CodeInvalidParams, Message: fmt.Sprintf("unknown tool %.64q", name)}
	}
	return nil
}

// hideTools makes the tools that a client may not use look as if they did not exist.
func (s *Server) hideTools(next mcp.MethodHandler) mcp.MethodHandler {
	return func(ctx context.Context, method string, req mcp.Request) (mcp.Result, error) {
		if call, ok := req.(*mcp.CallToolRequest); ok {
			if err := checkTool(ctx, s.offered(), call.Params.Name); err != nil {
				return nil, err
			}
		}
		result, err := next(ctx, method, req)
		if list, ok := result.(*mcp.ListToolsResult); ok && err == nil {
			list.Tools = slices.DeleteFunc(list.Tools, func(t *mcp.Tool) bool { return !s.offered().Allows(clientOf(ctx), t.Name) })
		}
		return result, err
	}
}

// useTool finds an actor for the call, and runs the tool's endpoint there or starts it as a run. If the work fails, its
// stack trace is added to the output, where the model can read it.
func (s *Server) useTool(ctx context.Context, c *toolCall) error {
	use := s.callTool
	if c.tool.Detach { // A run needs a new id that begins with the time. The id of a call may be a hash.
		ctx, use = c.node.As(ctx, c.by, identity.New()), s.startTool
	}
	p, failure := c.job.Spread(ctx, c.waits, func(p *cluster.Portal) error { return use(ctx, c, p) })
	if p == nil {
		return nil
	}
	if remote, ok := errors.AsType[*cluster.RemoteError](failure); ok {
		c.output.Add([]byte(remote.Stack))
	}
	c.output.Add([]byte(p.Stack))
	// If the client has ended the call itself, report that as a cancel in its name.
	if cause := context.Cause(c.job.Context()); cause != nil && !errors.As(cause, new(*cluster.Canceled)) && errors.Is(failure, cause) {
		return canceledBy(c.job.Context())
	}
	if p.Code == "deadline" { // The usual hint names HTTP headers, which do not apply to tools.
		p.Hint = "the work was canceled; the setting timeout of the tool gives it more time"
	}
	return p
}

// startTool starts the work of c on p as a run. The run needs no reader, because an MCP client only asks for its state
// now and then.
func (s *Server) startTool(ctx context.Context, c *toolCall, p *cluster.Portal) error {
	spec := runs.Spec{Endpoint: c.tool.Endpoint, Arg: c.arg, NoInput: true, Unattended: runs.Forever, Timeout: c.tool.Timeout}
	run, err := s.cfg.Host.StartRun(ctx, c.node, p, spec)
	if err == nil {
		c.result = fmt.Appendf(nil, "Run %v has started. Use %s for its output and result, or %s to stop it.", run.ID, mcptool.RunStatus, mcptool.RunCancel)
		c.structured, c.run = &run, &run
	}
	return err
}

// callTool runs the endpoint of c on p, and collects its output and result in c.
func (s *Server) callTool(ctx context.Context, c *toolCall, p *cluster.Portal) error {
	write := func(v value.JSON) { c.output.Add(runs.Frame{Kind: runs.Value, Data: v}.Text()) }
	ret, err := s.caller.Run(ctx, p, c.tool.Endpoint, c.arg, func(ctx, reading context.Context, stream *invoke.Stream, first value.JSON) error {
		write(first)
		// A call of a tool has no input besides its argument.
		_ = stream.CloseSend(ctx) // It fails only if the endpoint has ended, and Copy reports how.
		return invoke.Copy(reading, stream, func(v value.JSON) error {
			write(v)
			return nil
		})
	})
	c.setResult(ret)
	return err
}

// runArgs are the arguments of run_status and run_cancel.
type runArgs struct {
	ID, Reason string
	Wait       float64
	Kill       bool
}

// statusFrames is how many of the latest frames run_status returns.
const statusFrames = 200

// runStatus implements the tool run_status. It waits for the end of the run if the arguments ask for that. Then it
// returns the state as the result, and the latest frames and the run's result as the output.
func (s *Server) runStatus(ctx context.Context, c *toolCall) error {
	var in runArgs
	_ = json.Unmarshal(c.arg, &in) // The schema has checked the argument.
	run, err := s.cfg.Host.FindRun(ctx, c.node, in.ID)
	if err != nil {
		return err
	}
	client := runs.Client{Node: c.node}
	if in.Wait > 0 {
		if _, err := client.Await(ctx, run, time.Duration(in.Wait*float64(time.Second))); err != nil {
			return err
		}
	}
	var last uint64
	end, err := client.Attach(ctx, run, runs.View{Tail: new(uint64(statusFrames)), NoFollow: true}, runs.Reader{
		Frame: func(f runs.Frame) error {
			if f.Seq > last+1 { // The frames before are beyond statusFrames, or no longer kept.
				c.output.Add(fmt.Appendf(nil, "[%d messages are left out]\n", f.Seq-last-1))
			}
			last = f.Seq
			c.output.Add(f.Text())
			return nil
		},
	})
	if err != nil {
		return err
	}
	c.output.Add(runs.Frame{Kind: runs.Value, Data: end.Result}.Text())
	c.output.Add([]byte(end.Stack))
	if !end.Run.Kept {
		c.output.Add([]byte("[the output is no longer kept]"))
	}
	c.result = describeRun(end.Run)
	return nil
}

// runCancel implements the tool run_cancel.
func (s *Server) runCancel(ctx context.Context, c *toolCall) error {
	var in runArgs
	_ = json.Unmarshal(c.arg, &in) // The schema has checked the argument.
	run, err := s.cfg.Host.StopRun(ctx, c.node, in.ID, in.Reason, in.Kill)
	if err == nil {
		c.result = describeRun(run)
	}
	return err
}

// describeRun returns the line that tells a model the state of run.
func describeRun(run journal.Run) []byte {
	return fmt.Appendf(nil, "Run %v: %s", run.ID, run.Verdict())
}
