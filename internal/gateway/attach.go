package gateway

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
	tokens "github.com/tandem-actors/tandem/internal/trust/keys"
)

type attachInput struct {
	RunID
	After   uint64 `query:"after" doc:"Only frames after this seq."`
	Tail    int64  `query:"tail" minimum:"-1" default:"-1" doc:"Only the last so many of the values, or of the lines of a program, that exist already. -1 means all."`
	Follow  bool   `query:"follow" default:"true" doc:"With false, the stream ends after the frames that exist already."`
	Attempt int    `query:"attempt" minimum:"0" doc:"Only the output and the end of this attempt, from 1. By default, the stream has the current attempt and all that follow."`
	Logs    bool   `query:"logs" doc:"Also what a function has printed, in frames of the types stdout and stderr. Its values then have other numbers, so keep this parameter when you attach again."`
	LastID  string `header:"Last-Event-ID" doc:"Replaces after and tail. Browsers send it when they reconnect."`
	Accept  string `header:"Accept" hidden:"true"`
	Pause
	Caller
}

// attach answers with the output of a run.
func (g *Gateway) attach(w http.ResponseWriter, r *http.Request, in *attachInput) error {
	n, err := g.ready()
	if err != nil {
		return err
	}
	view := runs.View{After: in.After, NoFollow: !in.Follow, Attempt: in.Attempt, Logs: in.Logs}
	switch {
	case in.LastID == frameEnd: // The client has seen the end. Status 204 stops a browser from reconnecting.
		w.WriteHeader(http.StatusNoContent)
		return nil
	case in.LastID != "":
		if view.After, err = strconv.ParseUint(in.LastID, 10, 64); err != nil {
			return web.Problemf(http.StatusBadRequest, "invalid", "Last-Event-ID: %.40q is not the seq of a frame", in.LastID)
		}
	case in.Tail >= 0:
		view.Tail = new(uint64(in.Tail))
	}
	run, err := api.FindWithCalls(r.Context(), n, in.ID, tokens.Admin)
	if err != nil {
		return api.Explain(err)
	}
	if latest := max(run.Attempt, 1); in.Attempt > latest {
		return web.Problemf(http.StatusNotFound, "attempt-not-found", "run %v has no attempt %d; its latest is %d", run.ID, in.Attempt, latest)
	}
	w.Header().Set(headerRun, run.ID.String())
	to := g.newReply(w, in.Accept)
	if err := to.setPause(r, false); err != nil {
		return err
	}
	if r.Method != http.MethodHead { // An answer to HEAD has no body, so it must not wait for the run.
		defer g.watchCaller(r.Context(), n, in.Caller, run, false)()
		_ = g.follow(to, r, n, run, view) // The client has been told.
	}
	return nil
}

// follow streams the output of a run until its end, or until the client leaves. It returns why reading has failed,
// after it has told the client.
func (g *Gateway) follow(to *reply, r *http.Request, n *cluster.Node, run journal.Run, view runs.View) error {
	var end runs.End
	answers := answersFor(r.Context(), r.Header, n, run)
	j, err := g.beginReader(r.Context(), n)
	if err == nil {
		defer j.Close()
		to.j = j
		defer context.AfterFunc(r.Context(), to.disconnected)()
		if !to.isCall { // No other gateway can take a call over.
			defer g.dismissOnDrain(n, j, run)()
		}
		if !view.NoFollow {
			defer lendToRun(n, j, run)()
		}
		output := g.newOutput(r.Context())
		defer output.Close() // Watch must end before the handler does.
		// A client that pauses must not keep others waiting. It can attach again.
		output.Watch(func(isWanted bool) { web.LimitWriteTimeout(r, isWanted) })
		client := runs.Attacher{Node: n, Room: streamRoom{output, to}, Gateway: gatewayName(r.Context(), n)}
		client.HasVanished = func() bool { return web.HasVanished(r) }
		end, err = client.Attach(asReader(j.Context(), n), run, view, to.runReader(answers))
		err = orCycle(j, &end, err)
	}
	f, id := Frame{Type: frameEnd, Context: run.ID.String()}, ""
	switch _, stops := errors.AsType[job.StoppingError](err); {
	case err != nil && to.stream == nil: // Nothing was written yet, so the answer can have a status.
		p := api.Explain(err)
		p.Detail = "read run " + run.ID.String() + ": " + p.Detail
		p.Write(to.w)
		return err
	case stops && !to.isCall: // End the stream without a last frame, so that the client attaches again through another gateway.
		_ = to.flush() // The client is gone if it fails.
		return err
	case err != nil: // Reading has failed. The frame has no Run, because the run may go on.
		f.Problem = api.Explain(err)
		f.Outcome = outcomeOf(f.Problem)
	case end.Run.IsOver():
		f.Run = &end.Run
		f.Problem = api.ProblemOf(end)
		if f.Result, err = answers.convert(end.Result); err != nil {
			f.Problem = api.Explain(err)
		}
		id = frameEnd
		f.Outcome, f.Exit = outcomeOf(f.Problem), (*Exit)(end.Exit)
		f.SetLink(web.Links(r.Context()).Run(run.ID))
	default: // The client did not want to follow, and the run goes on.
		f.Run = &end.Run
	}
	out := to.open()
	_ = errors.Join(f.Send(out, id), out.Flush()) // The client is gone if it fails.
	return err
}

// asReader returns the ctx in which n reads a run for the client of ctx. The node of the run takes any reader but a node
// for the client of a gateway, and would keep the run while a command that has left is away.
func asReader(ctx context.Context, n *cluster.Node) context.Context {
	if isOwnNode(ctx) {
		return asClient(ctx, n)
	}
	return ctx
}

// readerGrace is how long a gateway that drains still serves readers of runs on other nodes.
const readerGrace = 30 * time.Second

// dismissOnDrain ends the reader j a while after the gateway has begun to drain, unless run works on this node.
// Otherwise the reader would hold up the drain, although any gateway can serve it. It also ends j if the server gets into
// trouble, and the client can go elsewhere. The caller calls stop when j has ended.
func (g *Gateway) dismissOnDrain(n *cluster.Node, j *job.Job, run journal.Run) (stop func()) {
	if run.Node == n.ID().Node && run.State != journal.RunQueued {
		return func() {}
	}
	unwatchTrouble := web.OnTrouble(j.Context(), func(why error) { j.Cancel(job.StoppingError{Why: why}) })
	unwatchDrain := context.AfterFunc(g.draining, func() {
		if sleep.For(j.Context(), readerGrace) == nil {
			j.Cancel(job.StoppingError{Why: errClosed})
		}
	})
	return func() {
		unwatchTrouble()
		unwatchDrain()
	}
}

// runReader returns the callbacks that write the frames of a run to the client.
func (r *reply) runReader(answers *answers) runs.Reader {
	send := func(f Frame) error {
		id := ""
		if f.Seq > 0 { // A browser sends the last id back when it reconnects, and continues after it.
			id = strconv.FormatUint(f.Seq, 10)
		}
		return r.timed(func() error { return f.Send(r.open(), id) })
	}
	flush := func() error { return r.timed(r.open().Flush) }
	return runs.Reader{
		Attached: func(run journal.Run) error {
			return errors.Join(send(Frame{Type: frameStarted, Context: run.ID.String(), Run: &run}), flush())
		},
		Retried: func(run journal.Run) error {
			return errors.Join(send(Frame{Type: frameRetry, Run: &run}), flush())
		},
		Progress: func(p journal.Progress) error {
			return errors.Join(send(Frame{Type: frameHeartbeat, Progress: &p}), flush())
		},
		Frame: func(f runs.Frame) (err error) {
			if f.Kind == runs.Value {
				if f.Data, err = answers.convert(f.Data); err != nil {
					return err
				}
			}
			return send(r.frameOf(f))
		},
		Gap:     func(from, to uint64) error { return send(Frame{Type: frameGap, Seq: to, Dropped: to - from + 1}) },
		Skipped: func(to uint64) error { return send(Frame{Type: frameHeartbeat, Seq: to}) },
		Flush:   flush, Idle: r.heartbeat, Pause: r.interval,
	}
}

// frameOf converts a frame of a run to a frame of the HTTP API.
func (r *reply) frameOf(f runs.Frame) (out Frame) {
	switch f.Kind {
	case runs.Value:
		out = Frame{Type: frameValue, Value: f.Data}
	case runs.Stderr:
		out = r.outputFrame(frameStderr, f.Data)
	default:
		out = r.outputFrame(frameStdout, f.Data)
	}
	out.Seq, out.Log = f.Seq, f.InLog
	return out
}
