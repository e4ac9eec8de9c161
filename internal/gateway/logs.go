package gateway

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// This file sends what a function prints to a client that asks for it.

// acceptLogs makes the answer a stream if the client wants logs, and takes any type.
func (in *runInput) acceptLogs() {
	if !in.Logs || in.program != nil {
		return
	}
	takesAny := in.Accept == "" || strings.Contains(in.Accept, "*")
	if takesAny && web.FormatOf(in.Accept) == "" {
		in.Accept = web.Lines
	}
}

// watchLogs has the output of the function written to the client, if that wants it. It refuses the request if the answer
// cannot be a stream. A run needs nothing here, because its reader asks for the output; see view.
func (c *call) watchLogs() error {
	in, kind := c.in, c.to.kind
	needsRawResult := in.Type == web.CBOR || in.Type == web.Bytes && kind != web.Frames
	switch {
	case !in.Logs || in.program != nil || in.mode.Unattended > 0:
		return nil
	case kind == "":
		return web.Problemf(http.StatusNotAcceptable, "streams", "with X-Tandem-Logs, the answer is a stream").WithHint("accept " + web.Lines + " or " + web.SSE)
	case in.Input == "" && needsRawResult:
		return web.Problemf(http.StatusNotAcceptable, "streams", "with X-Tandem-Logs, the answer is a stream, which cannot have a result of the type %s", in.Type).
			WithHint("send JSON, or send bytes and accept " + web.Frames)
	}
	c.work.Logs = c.to.writeLog
	return nil
}

// view returns what the client of a request that starts a run gets of its output.
func (c *call) view() runs.View { return runs.View{Logs: c.in.Logs} }

// writeLog sends what a function has printed as a frame, for [job.Work].Logs. If that fails, it cancels the job, and
// drops all further output.
func (r *reply) writeLog(o job.Output) {
	f := r.outputFrame(frameStdout, o.Stdout)
	if len(o.Stderr) > 0 {
		f = r.outputFrame(frameStderr, o.Stderr)
	}
	r.upload.wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stream == nil { // Clients read the id from the first frame.
		r.tellInstance()
		f.Context = r.j.ID.String()
	}
	if r.logFailure != nil {
		return
	}
	if r.logFailure = cmp.Or(r.write(f), r.flush()); r.logFailure != nil {
		r.j.Cancel(r.logFailure) // The client is gone or does not read, so cancel its work.
	}
}

// exclusively calls write while no log is being written.
func (r *reply) exclusively(write func() error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return write()
}
