package mcpserver

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/stored"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/viewer"
)

// runTools returns the tools for runs.
func (s *Server) runTools() map[string]entry {
	tool := func(name, title, description, input string, hints mcptool.Annotations, work work) entry {
		hints.OpenWorld = new(false)
		t := mcptool.Tool{Title: title, Description: description, Annotations: hints}
		failure := json.Unmarshal([]byte(input), &t.Input)
		prepared, err := t.Prepare(name)
		if err = errors.Join(failure, err); err != nil {
			panic("BUG: " + err.Error())
		}
		return entry{Prepared: prepared, work: work, forRuns: true}
	}
	return map[string]entry{
		mcptool.RunStatus: tool(mcptool.RunStatus, "Show a run", "Shows the state of a run, its output and its result.", `{"required": ["id"], "properties": {
			"id": {"type": "string", "description": "The id of the run."},
			"wait": {"type": "number", "minimum": 0, "maximum": 3600, "description": "How many seconds to wait for its end first."},
			"from": {"type": "string", "pattern": "^[0-9]{1,18}:[0-9]{1,9}$", "description": "Where to go on reading the output, as an earlier answer has said."}}}`,
			mcptool.Annotations{ReadOnly: true}, s.runStatus),
		mcptool.RunCancel: tool(mcptool.RunCancel, "Cancel a run", "Cancels a run, and returns when all of its processes have ended.", `{"required": ["id"], "properties": {
			"id": {"type": "string", "description": "The id of the run. That of a job or a batch works, too."},
			"reason": {"type": "string", "maxLength": 1024, "description": "Why. Everyone involved is told."},
			"tree": {"type": "boolean", "description": "Also cancel all runs that it has started, and theirs."},
			"kill": {"type": "boolean", "description": "Kill its processes at once, without time to clean up."}}}`,
			mcptool.Annotations{Idempotent: true}, runCancel),
		mcptool.RunList: tool(mcptool.RunList, "List runs", "Lists your runs with their ids and states, the newest first.", `{"properties": {
			"active": {"type": "boolean", "description": "Only runs that have not ended."},
			"limit": {"type": "integer", "minimum": 1, "maximum": 200, "description": "How many runs to list at most. The default is 20."}}}`,
			mcptool.Annotations{ReadOnly: true}, runList),
	}
}

// runArgs are the arguments of the tools for runs.
type runArgs struct {
	ID, Reason, From   string
	Wait, Limit        float64
	Kill, Tree, Active bool
}

func (c *toolCall) runArgs() (in runArgs) {
	_ = json.Unmarshal(c.arg, &in) // The schema has checked the argument.
	return in
}

// isLabeled reports whether run_status needs the tool of c to make the answer from its run. The run then has the name
// of the tool as its label. Other runs have none.
func (c *toolCall) isLabeled() bool { return c.tool.NeedsWhole() || len(c.tool.Success) > 0 }

// startRun starts the job of c as a run, and gives a program its input. The run needs no reader, because an MCP client
// only asks for its state now and then.
func (c *toolCall) startRun(ctx context.Context) (*mcp.CallToolResult, error) {
	if !c.isLabeled() { // An endpoint takes the program's input at once, so the call need not wait for the program.
		c.program = nil
	}
	w := c.work()
	w.Unattended = runs.Forever
	w.Timeout = c.tool.Timeout
	if c.isLabeled() {
		w.Label = c.tool.Listed.Name
	}
	// A run needs a new id that begins with the time. The id of a call may be a hash.
	ctx = c.node.Internal(door.Key{}).As(ctx, c.by, identity.New())
	client := runs.Attacher{Node: c.node}
	run, end := c.startOrQueue(ctx, w)
	if end.Err != nil {
		return nil, c.explain(&end)
	}
	c.run = new(run)
	err := c.sendInput(&end.Spec, func(in job.Input) (err error) {
		if run, err = client.Begun(ctx, run); err != nil {
			return err
		}
		return client.Send(ctx, run, in)
	})
	if err != nil && !errors.Is(err, runs.ErrNoInput) { // A program need not read all of it.
		if c.job.Context().Err() == nil { // Otherwise cancelRun cancels the run, in the name of the canceller.
			// The caller gets err, whether the cancel succeeds or not.
			_, _ = c.cfg.StopRun(ctx, c.node, c.run.ID.String(), "its input could not be sent", false, false)
		}
		return nil, fmt.Errorf("run %v did not get its input: %w", c.run.ID, err)
	}
	state := "has started"
	if run.State == journal.RunQueued {
		state = "is queued"
	}
	text := fmt.Sprintf("Run %v %s. Use %s for its output and result, or %s to stop it.", run.ID, state, mcptool.RunStatus, mcptool.RunCancel)
	return &mcp.CallToolResult{Content: texts(text + c.linkLine(run)), StructuredContent: &run}, nil
}

// queueTimeout is how long a call may take to queue its run.
const queueTimeout = 30 * time.Second

// startOrQueue makes w a run. If that is queued, it goes on after a cancel, so that [toolCall.cancelRun] knows the run.
func (c *toolCall) startOrQueue(ctx context.Context, w job.Work) (journal.Run, job.End) {
	client := runs.Starter{Node: c.node}
	if !c.tool.IsQueued() {
		return client.StartJob(ctx, c.job, w)
	}
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), queueTimeout)
	defer stop()
	return client.QueueJob(ctx, w)
}

// findPause is how often run_status asks while no registrar answers.
const findPause = time.Second

// runStatus implements the tool run_status. It waits for the end of the run if the arguments ask for that. Then it
// returns the output and the result of the run, and last its state.
func (s *Server) runStatus(ctx context.Context, c *toolCall) (*mcp.CallToolResult, error) {
	in := c.runArgs()
	deadline := time.Now().Add(time.Duration(in.Wait * float64(time.Second)))
	run, err := api.Find(ctx, c.node, in.ID, keys.Admin)
	for errors.Is(err, cluster.ErrUnreachable) && time.Until(deadline) > findPause && sleep.For(ctx, findPause) == nil {
		run, err = api.Find(ctx, c.node, in.ID, keys.Admin)
	}
	if err != nil {
		return nil, err
	}
	room := &statusRoom{Room: c.cfg.Room(c.request)}
	client := runs.Attacher{Node: c.node, Room: room}
	end, err := client.Await(ctx, run, time.Until(deadline))
	if err != nil {
		return nil, err
	}
	r := &result{tool: c.tool}
	if e, ok := s.catalog.find(run.Label); ok && e.Detach && e.Actor == run.Actor.Name {
		r.tool = e.Prepared
	}
	end.Run.Waits = client.Client().WhyQueued(ctx, end.Run)
	// The state comes first. So if it says that the run is over, the output is complete.
	run, state := end.Run, describeRun(end.Run)
	if e := end.Exit; e != nil && e.Signal == "" && r.tool.IsSuccess(int(e.Status)) != (e.Status == 0) {
		state = fmt.Sprintf("Run %v: ok: exit status %d means success for this tool", run.ID, e.Status)
		if e.Status == 0 {
			state = fmt.Sprintf("Run %v: error: exit status 0 means failure for this tool", run.ID)
		}
	}
	state += describeAttempts(&run) + c.linkLine(run)
	if run.IsSilent() { // Only its node has the output.
		if !run.SettlesAt.IsZero() {
			state += "\nUnless its node comes back, it counts as lost at " + run.SettlesAt.UTC().Format(time.RFC3339) + "."
		}
		return &mcp.CallToolResult{Content: texts(state + "\nThe run has not ended, and may go on. Do not start the work again; ask later.")}, nil
	}
	if in.From == "" && run.IsOver() && r.tool.NeedsWhole() {
		if end.Exit != nil { // The size of a program's output is known only at its end.
			room.least = maxWhole
		}
		if a, err := r.replay(ctx, client, end); a != nil || err != nil {
			return withTexts(a, state), err
		}
	}
	shown := viewOf(ctx, client, run)
	end.Result = shown(end.Result)
	page, err := readLog(ctx, client, run, shown, in.From)
	if err != nil {
		return nil, err
	}
	a := new(mcp.CallToolResult)
	switch image := r.imageIn(end.Result); {
	case page.hasMore:
		state += fmt.Sprintf("\nThere is more output. Read on with from: %q.", page.next)
	case !run.IsOver():
		state += fmt.Sprintf("\nFor only newer output, ask with from: %q.", page.next)
	case image != nil && len(image) <= maxWhole:
		a.Content = []mcp.Content{&mcp.ImageContent{Data: image, MIMEType: imageType(image)}}
	default:
		page.text += shorten(textOf(end.Result))
	}
	if in.From == "" || !page.hasMore { // The first page shows the end of the output, too.
		page.text += end.Trace()
	}
	isDroppedByNode := run.IsOver() && !run.Kept && run.Node != identity.NodeID{}
	if isDroppedByNode && page.text == "" {
		page.text = "[the output is no longer kept]"
	} else if runs.MayLackEnd(&run) {
		state += "\nThe end of its output may be missing."
	}
	a.Content = append(texts(page.text), a.Content...)
	return withTexts(a, state), nil
}

// A statusRoom is the memory of one call of run_status. Calls that raised their shares frame by frame could wait for
// each other, although each would fit alone. So it takes least bytes at the first excess.
type statusRoom struct {
	runs.Room
	held, least int
}

// Reserve implements [runs.Room].
func (r *statusRoom) Reserve(ctx context.Context, size int) error {
	if size <= r.held {
		return nil
	}
	size = max(size, r.least)
	err := r.Room.Reserve(ctx, size)
	if err == nil {
		r.held = size
	}
	return err
}

// withTexts returns a with more texts at its end. a may be nil.
func withTexts(a *mcp.CallToolResult, more ...string) *mcp.CallToolResult {
	if a != nil {
		a.Content = append(a.Content, texts(more...)...)
		a.StructuredContent = nil // Some clients would show nothing else.
	}
	return a
}

// replay returns the answer that a call would have given for the work of a run that has ended. It returns nil if the
// run has no result, or if a part of it is no longer kept.
func (r *result) replay(ctx context.Context, client runs.Attacher, end runs.End) (*mcp.CallToolResult, error) {
	hasGap := false
	_, err := client.Attach(ctx, end.Run, runs.View{NoFollow: true}, runs.Reader{
		Gap: func(_, _ uint64) error { hasGap = true; return nil },
		Frame: func(f runs.Frame) error {
			switch f.Kind {
			case runs.Stdout:
				r.print(job.Output{Stdout: f.Data})
			case runs.Stderr:
				r.print(job.Output{Stderr: f.Data})
			default:
				r.message(f.Data)
			}
			if len(r.whole) > runs.Large {
				return client.Room.Reserve(ctx, len(r.whole))
			}
			return nil
		},
	})
	r.value = stored.Reveal(end.Result)
	r.exit = end.Exit
	r.source = end.Run.Actor
	switch {
	case err != nil:
		return nil, err
	case r.refusal != nil:
		r.value = r.refusal
	case r.exit == nil && r.value == nil, r.exit != nil && hasGap:
		return nil, nil
	}
	return r.answer(), nil
}

// runCancel implements the tool run_cancel.
func runCancel(ctx context.Context, c *toolCall) (*mcp.CallToolResult, error) {
	in := c.runArgs()
	stopped, err := c.cfg.StopRun(ctx, c.node, in.ID, in.Reason, in.Kill, in.Tree)
	text := stopped.String()
	if stopped.Kind == runs.KindRun {
		text = describeRun(stopped.Run) + describeDescendants(&stopped)
	}
	return &mcp.CallToolResult{Content: texts(text)}, err
}

// runList implements the tool run_list. Whatever the token may see, it lists only the runs of its owner.
func runList(ctx context.Context, c *toolCall) (*mcp.CallToolResult, error) {
	in := c.runArgs()
	limit := cmp.Or(int(in.Limit), 20)
	list, err := runs.Client{Node: c.node}.List(ctx, journal.RunQuery{By: job.Owner(c.by), Active: in.Active, Limit: limit + 1, Private: true})
	if err != nil {
		return nil, err
	}
	var lines []string
	for _, run := range viewer.Show(viewer.Of(ctx), list.Runs[:min(limit, len(list.Runs))]) {
		what := cmp.Or(run.Label, run.Actor.Name+"/"+run.Endpoint) + " " + run.Summary
		line := fmt.Sprintf("%.250s (%s; started %s by %s)", describeRun(run), strings.TrimSpace(what), run.Since.UTC().Format(time.RFC3339), run.By)
		lines = append(lines, strings.Join(strings.Fields(line), " ")) // A reason may have several lines.
	}
	switch {
	case len(list.Runs) > limit:
		lines = append(lines, "There are older runs. A higher limit lists more of them.")
	case len(lines) == 0:
		lines = append(lines, "No runs were found.")
	}
	if list.Doubt != "" {
		lines = append(lines, "The list may be incomplete: "+list.Doubt)
	}
	return &mcp.CallToolResult{Content: texts(strings.Join(lines, "\n"))}, nil
}

// linkLine returns a further line with the page of run in the dashboard, or "".
func (c *toolCall) linkLine(run journal.Run) string {
	if link := web.Links(c.request).Run(run.ID); link != "" {
		return "\nLink for the user: " + link
	}
	return ""
}
