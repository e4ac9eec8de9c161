package gateway

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/google/jsonschema-go/jsonschema"
	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	tokens "github.com/tandem-actors/tandem/internal/keys"
	"github.com/tandem-actors/tandem/internal/node/invoke"
	"github.com/tandem-actors/tandem/internal/node/runs"
	"github.com/tandem-actors/tandem/internal/value"
	"github.com/tandem-actors/tandem/internal/web"
	"github.com/tandem-actors/tandem/journal"
)

// Tools are what a gateway offers to MCP clients, by name.
type Tools map[string]Tool

// A Tool is an endpoint as MCP clients see it. Only Description is required.
type Tool struct {
	// Description tells the model what the tool does, and when to use it.
	Description string `yaml:"description"`
	// Actor is the name of the actor or pool; if empty, that of the tool.
	Actor string `yaml:"actor"`
	// Endpoint is the name of the endpoint; if empty, "run".
	Endpoint string `yaml:"endpoint"`
	// Input is the JSON Schema of the argument, which is an object. If empty, the tool takes args and
	// stdin, as the program of a pool does.
	Input map[string]any `yaml:"input"`
	// Timeout is how long the work may take. If zero, an hour, or a day with Detach.
	Timeout time.Duration `yaml:"timeout"`
	// Detach makes a call start a run and return its id, for the tools run_status and run_cancel.
	Detach bool `yaml:"detach"`
	// Allow has the names of the tokens that see the tool and may use it. If empty, all do.
	Allow []string `yaml:"allow" sep:","`

	// ActorAllows is the same for the tool's actor, if the node knows it. The actor enforces that itself.
	ActorAllows []string `yaml:"-"`
}

// The tools that exist if another one has [Tool.Detach].
const (
	toolStatus = "run_status"
	toolCancel = "run_cancel"
)

// Schemas of arguments.
const (
	programInput = `{"type": "object", "additionalProperties": false, "properties": {
		"args": {"type": "array", "items": {"type": "string"}, "description": "Arguments of the program."},
		"stdin": {"type": "string", "description": "Its standard input."}}}`
	statusInput = `{"type": "object", "additionalProperties": false, "required": ["id"], "properties": {
		"id": {"type": "string", "description": "The id of the run."},
		"wait": {"type": "number", "minimum": 0, "maximum": 3600, "description": "How many seconds to wait for its end first."}}}`
	cancelInput = `{"type": "object", "additionalProperties": false, "required": ["id"], "properties": {
		"id": {"type": "string", "description": "The id of the run."},
		"reason": {"type": "string", "maxLength": 1024, "description": "Why. Everyone involved is told."},
		"kill": {"type": "boolean", "description": "Kill its processes at once, without time to clean up."}}}`
)

// toolName matches the names that all common clients accept. MCP itself allows more.
var toolName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)

// Check returns the first mistake in all, after the name of its tool.
func (all Tools) Check() error {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if err := all[name].check(name); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func (t Tool) check(name string) (err error) {
	switch {
	case !toolName.MatchString(name):
		return errors.New("the name of a tool has 1 to 64 letters of English, digits, underscores and hyphens; actor: says what it runs")
	case name == toolStatus || name == toolCancel:
		return errors.New("the gateway has a tool of that name; choose another")
	case t.Description == "":
		return errors.New("description: missing; say what the tool does, because models choose tools by that")
	case t.Timeout < 0:
		return errors.New("timeout: negative; leave it out to use its default")
	}
	for _, owner := range t.Allow {
		if identity.CheckName(owner) != nil || strings.ContainsAny(owner, "/~") {
			return errors.New("allow: list names of tokens, like alice, without ~ or / and what follows them")
		}
	}
	if err := errors.Join(identity.CheckName(cmp.Or(t.Actor, name)), identity.CheckName(cmp.Or(t.Endpoint, name))); err != nil {
		return fmt.Errorf("actor, endpoint: %w", err)
	}
	schema, err := t.schema()
	if err == nil {
		_, err = resolve(schema)
	}
	if err != nil {
		return fmt.Errorf("input: not the JSON Schema of an object: %w", err)
	}
	defer func() { // The SDK has further rules, and panics if one is broken.
		if p := recover(); p != nil {
			err = fmt.Errorf("input: %v", p)
		}
	}()
	mcp.NewServer(new(mcp.Implementation), nil).AddTool(&mcp.Tool{Name: name, InputSchema: json.RawMessage(schema)}, nil)
	return nil
}

// schema returns the JSON Schema of the argument.
func (t Tool) schema() (string, error) {
	if len(t.Input) == 0 {
		return programInput, nil
	}
	input := map[string]any{"type": "object"}
	if t.Input["properties"] != nil { // Otherwise "Args" would pass a schema for "args", and Go would take it for that.
		input["additionalProperties"] = false
	}
	if maps.Copy(input, t.Input); input["type"] != "object" {
		return "", fmt.Errorf("its type is %v", input["type"])
	}
	text, err := json.Marshal(input)
	return string(text), err
}

// resolve prepares a schema for checking arguments. It follows no reference to other documents.
func resolve(text string) (*jsonschema.Resolved, error) {
	var s jsonschema.Schema
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		return nil, err
	}
	return s.Resolve(nil)
}

// addTools adds the tools of the configuration, which have passed their check.
func (g *Gateway) addTools(server *mcp.Server) {
	add := func(name string, t Tool, schema string, work func(context.Context, *toolCall) error) {
		resolved, err := resolve(schema)
		if err != nil {
			panic("BUG: " + err.Error())
		}
		t.Actor, t.Endpoint = cmp.Or(t.Actor, name), cmp.Or(t.Endpoint, "run")
		server.AddTool(&mcp.Tool{Name: name, Description: t.Description, InputSchema: json.RawMessage(schema)}, g.toolHandler(t, resolved, work))
	}
	for name, t := range g.cfg.Tools {
		schema, _ := t.schema() // Checked.
		add(name, t, schema, g.useTool)
		if t.Detach {
			add(toolStatus, Tool{Description: "Shows the state of a run, its latest output and its result."}, statusInput, runStatus)
			add(toolCancel, Tool{Description: "Cancels a run, and returns when all of its processes have ended."}, cancelInput, g.runCancel)
		}
	}
}

// allows reports whether owner may use the tool of that name. The tools for runs belong to those that start runs.
func (all Tools) allows(owner, name string) bool {
	for other, t := range all {
		if (other == name || t.Detach && (name == toolStatus || name == toolCancel)) && t.allows(owner) {
			return true
		}
	}
	return false
}

func (t Tool) allows(owner string) bool {
	has := func(names []string) bool { return len(names) == 0 || slices.Contains(names, owner) }
	return has(t.Allow) && has(t.ActorAllows)
}

// hideTools makes the tools that a client may not use look as if they did not exist.
func (g *Gateway) hideTools(next mcp.MethodHandler) mcp.MethodHandler {
	return func(ctx context.Context, method string, req mcp.Request) (mcp.Result, error) {
		x := ctx.Value(exchangeKey{}).(*exchange)
		owner := ownerOf(web.Caller(x.request.Context()))
		// An owner can always cancel runs, also those of a tool that was taken away since.
		if call, ok := req.(*mcp.CallToolRequest); ok && call.Params.Name != toolCancel && !g.cfg.Tools.allows(owner, call.Params.Name) {
			return nil, &jsonrpc.Error{Code: jsonrpc.CodeInvalidParams, Message: fmt.Sprintf("unknown tool %.64q", call.Params.Name)}
		}
		result, err := next(ctx, method, req)
		if list, ok := result.(*mcp.ListToolsResult); ok && err == nil {
			list.Tools = slices.DeleteFunc(list.Tools, func(t *mcp.Tool) bool { return !g.cfg.Tools.allows(owner, t.Name) })
		}
		return result, err
	}
}

// useTool runs the endpoint of a tool.
func (g *Gateway) useTool(ctx context.Context, c *toolCall) error {
	use := g.callTool
	if c.tool.Detach { // The id of a run begins with its time, which that of a call does not.
		ctx, use = c.node.As(ctx, c.job.by, identity.New()), startTool
	}
	p, _ := g.spread(ctx, c.node, c.job, c.waits, func(p *cluster.Portal) error { return use(ctx, c, p) })
	if p == nil {
		return nil
	}
	if remote, ok := errors.AsType[*cluster.RemoteError](c.job.failure); ok {
		c.say([]byte(remote.Stack))
	}
	c.say([]byte(p.Stack))
	if cause := context.Cause(c.job.ctx); cause != nil && !errors.As(cause, new(*cluster.Canceled)) && errors.Is(c.job.failure, cause) {
		return canceledBy(c.job.ctx)
	}
	if p.Code == codeDeadline {
		p.Hint = "the work was canceled; the setting timeout of the tool gives it more time"
	}
	return p
}

// startTool starts the work of c on p as a run.
func startTool(ctx context.Context, c *toolCall, p *cluster.Portal) error {
	spec := runs.Spec{Endpoint: c.tool.Endpoint, Arg: c.arg, NoInput: true, Unattended: runs.Forever, Timeout: c.tool.Timeout}
	a, err := startRun(ctx, c.node, p, spec)
	if err == nil {
		c.result = fmt.Appendf(nil, "Run %v has started. Use %s for its output and result, or %s to stop it.", a.run.ID, toolStatus, toolCancel)
		c.structured, c.run = a.run, a.run
	}
	return err
}

// callTool has p do the work of c.
func (g *Gateway) callTool(ctx context.Context, c *toolCall, p *cluster.Portal) error {
	write := func(v value.JSON) error {
		c.say(runs.Frame{Kind: runs.Value, Data: v}.Text())
		return nil
	}
	ret, err := g.caller.Run(ctx, p, c.tool.Endpoint, c.arg, func(ctx, reading context.Context, s *invoke.Stream, first value.JSON) error {
		_ = write(first)
		_ = s.CloseSend(ctx) // It fails only if the endpoint has ended, and Copy reports how.
		return invoke.Copy(reading, s, write)
	})
	c.setResult(ret)
	return err
}

// runArgs are the arguments of the tools for runs.
type runArgs struct {
	ID, Reason string
	Wait       float64
	Kill       bool
}

// statusFrames is how many of the latest frames run_status returns.
const statusFrames = 200

func runStatus(ctx context.Context, c *toolCall) error {
	var in runArgs
	_ = json.Unmarshal(c.arg, &in) // It fits its schema.
	run, err := findRun(ctx, c.node, in.ID, tokens.Admin)
	if err != nil {
		return err
	}
	client := runs.Client{Node: c.node}
	if in.Wait > 0 {
		if _, err := client.Await(ctx, run, time.Duration(in.Wait*float64(time.Second))); err != nil {
			return explainRun(err)
		}
	}
	var last uint64
	end, err := client.Attach(ctx, run, runs.View{Tail: new(uint64(statusFrames)), NoFollow: true}, runs.Reader{
		Frame: func(f runs.Frame) error {
			if f.Seq > last+1 {
				c.say(fmt.Appendf(nil, "[%d messages are left out]\n", f.Seq-last-1))
			}
			last = f.Seq
			c.say(f.Text())
			return nil
		},
	})
	if err != nil {
		return explainRun(err)
	}
	c.say(runs.Frame{Kind: runs.Value, Data: end.Result}.Text())
	c.say([]byte(end.Stack))
	if !end.Run.Kept {
		c.say([]byte("[the output is no longer kept]"))
	}
	c.result = verdict(end.Run)
	return nil
}

func (g *Gateway) runCancel(ctx context.Context, c *toolCall) error {
	var in runArgs
	_ = json.Unmarshal(c.arg, &in) // It fits its schema.
	run, err := g.stopRun(ctx, c.node, in.ID, Why{Reason: in.Reason, Kill: in.Kill})
	if err == nil {
		c.result = verdict(run)
	}
	return err
}

func verdict(run journal.Run) []byte { return fmt.Appendf(nil, "Run %v: %s", run.ID, run.Verdict()) }

// checkArguments returns the argument of a call, or the problem with it.
func checkArguments(text json.RawMessage, schema *jsonschema.Resolved) (value.JSON, error) {
	if len(text) == 0 || string(text) == value.Null {
		text = json.RawMessage("{}")
	}
	var decoded any
	arg, err := value.ParseJSON(text) // It keeps numbers as they are.
	if err == nil {
		err = json.Unmarshal(text, &decoded)
	}
	if err == nil {
		err = schema.Validate(decoded)
	}
	if err != nil {
		return nil, web.Problemf(http.StatusUnprocessableEntity, "argument", "the arguments do not fit the tool: %.1000v", err)
	}
	return arg, nil
}
