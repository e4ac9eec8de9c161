package mcpserver

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/parent"
	"github.com/tandem-actors/tandem/internal/job/runs"
	basework "github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// useTool runs the job of the call, or starts it as a run.
func useTool(ctx context.Context, c *toolCall) (*mcp.CallToolResult, error) {
	lineage, err := c.cfg.Lineage(ctx, c.node, c.tool.IsQueued())
	if err != nil {
		return nil, err
	}
	ctx = c.cfg.Origin(ctx, c.node, c.tool.Detach)
	if c.tool.Detach {
		c.order.Parent, c.order.Ancestors = parent.Last(lineage), lineage
		return c.startRun(ctx)
	}
	w := c.work()
	end := c.job.Run(basework.WithLineage(ctx, string(lineage)), &w)
	// The client may use the id of the call again, so the history has that of the context.
	call := runs.Call{ID: cmp.Or(end.Context, identity.New()), Job: c.job, Work: &w, Ancestors: lineage}
	runs.Client{Node: c.node}.KeepIfFailed(call, &end)
	if end.Err != nil {
		return nil, c.explain(&end)
	}
	if end.Exit != nil {
		c.exit = end.Exit
		c.source = end.Actor
		c.link = web.Links(c.request).Explain(end.Context)
		return c.answer(), nil
	}
	_, c.isBytes = end.Result.SentBytes()
	if c.value, err = end.JSON(); err != nil {
		return nil, err
	}
	return c.answer(), nil
}

// work describes the job of c. An actor without the program gets the whole argument for its endpoint.
func (c *toolCall) work() job.Work {
	w := job.Work{Actor: c.tool.Actor, Spec: c.order, Waits: c.waits, Serve: c.collectStream}
	w.Endpoint, w.Format = c.tool.Endpoint, tagged.FormatPlain
	if c.program == nil {
		w.Arg = c.arg
		w.NoInput = true // A call of a tool has no input besides its argument.
		return w
	}
	w.Program = new(job.ExecArgs)
	for _, a := range c.program.Args {
		w.Program.Args = append(w.Program.Args, []byte(a))
	}
	w.NoInput = c.program.Stdin == ""
	w.Instead = func(context.Context) (value.JSON, error) { return c.arg, nil }
	return w
}

// explain returns the error of a call whose job has failed. It adds the stack trace to the output, where the model can
// read it.
func (c *toolCall) explain(end *job.End) error {
	c.all.add([]byte(end.Stack))
	c.noteCancel(end.Err) // A cancel through another gateway may reach the work before it reaches the job.
	// If the client has ended the call itself, report that as a cancel in its name.
	if cause := context.Cause(c.job.Context()); cause != nil && !errors.As(cause, new(*cluster.Canceled)) && errors.Is(end.Err, cause) {
		return canceledBy(c.job.Context())
	}
	p := api.ProblemOfJob(c.job.Context(), end)
	p.Link = api.LinkOfJob(c.request, end, end.Context) // The client may use the id of the call again.
	if end.Code == job.CodeDeadline {                   // The usual hint names HTTP headers, which do not apply to tools.
		p.Hint = "the work was canceled; the setting timeout of the tool gives it more time"
	}
	return p
}

// collectStream implements [job.Work].Serve. It collects the output of s in c, and gives a program its input.
func (c *toolCall) collectStream(ctx, reading context.Context, s *job.Stream) error {
	if s.Spec.Program == nil {
		return s.CopyJSON(reading, func(v value.JSON, _ bool) error {
			if r := c.message(v); r != nil {
				c.report(r)
			}
			return nil
		})
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	wg.Go(func() { // A program may print before it reads. Sending fails only if it has ended, and Copy reports how.
		_ = c.sendInput(&s.Spec, func(in job.Input) error { return s.Send(ctx, in) })
	})
	return s.Copy(reading, func(m job.Message) error {
		c.print(m.Output)
		return nil
	})
}

// inputChunk is how many bytes of a program's standard input are sent at once.
const inputChunk = 32 << 10

// sendInput sends the standard input of the program that runs with spec, if there is any.
func (c *toolCall) sendInput(spec *job.Spec, send func(job.Input) error) error {
	if spec.NoInput {
		return nil
	}
	for data := range slices.Chunk([]byte(c.program.Stdin), inputChunk) {
		if err := send(job.Input{Bytes: data}); err != nil {
			return err
		}
	}
	return send(job.Input{End: true})
}
