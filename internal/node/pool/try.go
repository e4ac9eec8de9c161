package pool

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/worker"
)

// A Trial tests whether a program works as a worker.
type Trial struct {
	Config                 // Only Command, Env, Dir, Ladder and StartTimeout are used.
	Call   string          // The endpoint to test with jobs; if empty, no job is run.
	Arg    json.RawMessage // The argument of that endpoint.
	Output io.Writer       // Gets the output of the program.
	// Report gets the results, in order.
	Report func(Finding)

	streams bool // Whether the worker has declared that Call streams.
}

// A Finding is the result of one test.
type Finding struct {
	Wrong bool
	What  string // What was tested.
	Why   string // What is wrong, and how to correct it.
}

const (
	answerTimeout = 5 * time.Second        // How long to wait for an answer that needs no work.
	beginTime     = 200 * time.Millisecond // How long to wait until a job is certainly running.
)

// Run tests the program and reports whether all tests have passed. The error says why it
// could not be tested. When ctx is done, the program is killed, and Run returns the cause.
func (t Trial) Run(ctx context.Context) (ok bool, err error) {
	if err := t.Check(); err != nil {
		return false, err
	}
	t.Config = t.withDefaults()
	group := process.NewGroup()
	defer func() { err = errors.Join(err, group.Close(ctx)) }()
	ok = true
	report := t.Report
	t.Report = func(f Finding) {
		if ctx.Err() == nil { // Otherwise the program fails because it is killed.
			ok = ok && !f.Wrong
			report(f)
		}
	}
	// Each part ends the program, so each gets a new process.
	for i, part := range []func(context.Context, link) bool{t.testProtocol, t.interrupt} {
		c := t.command()
		c.Stdout, c.Stderr = t.Output, t.Output
		l, err := dial(ctx, group, c)
		if err != nil {
			return false, err
		}
		stop := context.AfterFunc(ctx, func() { l.tree.Stop(ctx, nil) }) // This ends every wait for a frame.
		goOn := t.hello(l, i == 0) && part(ctx, l)
		stop()
		l.tree.Stop(ctx, nil)
		_, _ = l.in.Close(), l.out.Close()
		if !goOn || ctx.Err() != nil {
			return ok, context.Cause(ctx)
		}
	}
	return ok, nil
}

// good reports a test that has passed, and returns true.
func (t *Trial) good(what string, args ...any) bool {
	t.Report(Finding{What: fmt.Sprintf(what, args...)})
	return true
}

// wrong reports a test that has failed, and returns false.
func (t *Trial) wrong(what, why string, args ...any) bool {
	t.Report(Finding{Wrong: true, What: what, Why: fmt.Sprintf(why, args...)})
	return false
}

// read returns the next frame, if it comes within limit.
func (l link) read(limit time.Duration) (*worker.Frame, error) {
	_ = l.out.SetReadDeadline(time.Now().Add(limit))
	f, err := l.conn.Read()
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, fmt.Errorf("nothing came on descriptor 4 within %v", limit)
	case errors.Is(err, io.EOF):
		select {
		case <-l.tree.Done():
			return nil, fmt.Errorf("the program ended: %v", l.tree.Exit())
		case <-time.After(time.Second):
			return nil, errors.New("the program closed descriptor 4")
		}
	}
	return f, err
}

// hello waits for the worker's hello. It reports success only if first is set.
func (t *Trial) hello(l link, first bool) bool {
	const what = "says hello"
	begun := time.Now()
	f, err := l.read(t.StartTimeout)
	if err == nil {
		err = checkHello(f)
	}
	if err != nil {
		return t.wrong(what, "%v; node worker helper prints a library for Python, package worker is one for Go", err)
	}
	if !first {
		return true
	}
	names := make([]string, len(f.Endpoints))
	for i, d := range f.Endpoints {
		t.streams = t.streams || d.Streams && d.Name == t.Call
		if names[i] = d.Name; d.Streams {
			names[i] += " (streams)"
		}
	}
	if t.Call != "" && !slices.ContainsFunc(f.Endpoints, func(d worker.Declared) bool { return d.Name == t.Call }) {
		return t.wrong(what, "it has no endpoint %q, only %s", t.Call, strings.Join(names, ", "))
	}
	return t.good("%s after %v, with endpoints %s", what, time.Since(begun).Round(time.Millisecond), strings.Join(names, ", "))
}

// testProtocol tests everything that a worker must answer, then closes its descriptor 3.
func (t *Trial) testProtocol(ctx context.Context, l link) bool {
	if !t.ping(l, "answers a ping") {
		return false
	}
	if !t.job(l, 1, "fails a call of an endpoint that it does not have", worker.Frame{Endpoint: "no such endpoint"}, worker.KindError) {
		return false
	}
	for _, f := range []worker.Frame{{Kind: worker.KindMessage, ID: 1, Value: json.RawMessage("1")}, {Kind: worker.KindCancel, ID: 1, Canceller: "a trial", Reason: "late"}} {
		_ = l.conn.Write(&f) // If it fails, so does the ping.
	}
	if !t.ping(l, "ignores what comes for a job that is over") {
		return false
	}
	if t.Call != "" {
		call := worker.Frame{Endpoint: t.Call, Arg: t.Arg}
		if !t.job(l, 2, "does a job", call, worker.KindResult) || !t.job(l, 3, "ends a job when canceled", call, worker.KindCanceled) {
			return false
		}
	}
	return t.leave(ctx, l)
}

// ping tests that the worker answers a ping, and reports the result as what.
func (t *Trial) ping(l link, what string) bool {
	err := l.conn.Write(&worker.Frame{Kind: worker.KindPing})
	var f *worker.Frame
	if err == nil {
		f, err = l.read(answerTimeout)
	}
	if err != nil {
		return t.wrong(what, "%v", err)
	}
	if f.Kind != worker.KindPong {
		return t.wrong(what, "want pong, got %s of job %d", f.Kind, f.ID)
	}
	return t.good("%s", what)
}

// job runs a job, which must end with a frame of kind want. If want is canceled, it
// cancels the job at once. The job may still end with a result before that.
func (t *Trial) job(l link, id uint64, what string, call worker.Frame, want worker.Kind) bool {
	call.Kind, call.ID = worker.KindCall, id
	err := l.conn.Write(&call)
	limit := t.StartTimeout
	if want == worker.KindCanceled && err == nil {
		err = l.conn.Write(&worker.Frame{Kind: worker.KindCancel, ID: id, Canceller: "a trial", Reason: "to see what happens"})
		limit = t.Ladder.Ask
	} else if t.streams && err == nil { // The endpoint may read messages to their end.
		err = l.conn.Write(&worker.Frame{Kind: worker.KindMessage, ID: id, End: true})
	}
	messages := 0
	for err == nil {
		var f *worker.Frame
		if f, err = l.read(limit); err != nil {
			break
		}
		switch {
		case f.ID != id:
			return t.wrong(what, "got %s of job %d, want job %d", f.Kind, f.ID, id)
		case f.Kind == worker.KindMessage:
			messages++
			continue
		case f.Kind == want || want == worker.KindCanceled && f.Kind == worker.KindResult:
			end := fmt.Sprintf("%s: %s", what, f.Kind)
			if text := string(f.Value) + f.Message; text != "" {
				end += fmt.Sprintf(" %.200s", text)
			}
			if messages > 0 {
				end += fmt.Sprintf(", after %d messages", messages)
			}
			return t.good("%s", end)
		}
		return t.wrong(what, "want %s, got %s %.1000s", want, f.Kind, strings.TrimSpace(f.Type+" "+f.Message+"\n"+f.Trace))
	}
	return t.wrong(what, "%v", err)
}

// leave closes the worker's descriptor 3, after which the worker must end.
func (t *Trial) leave(ctx context.Context, l link) bool {
	const what = "ends when descriptor 3 does"
	_ = l.in.Close()
	timer := time.NewTimer(answerTimeout)
	defer timer.Stop()
	select {
	case <-l.tree.Done():
		if exit := l.tree.Exit(); exit.Code != 0 {
			return t.wrong(what, "its exit status is not 0: %v", exit)
		}
		return t.good(what)
	case <-timer.C:
		return t.wrong(what, "it still runs after %v; read descriptor 3 to its end, also during a job", answerTimeout)
	case <-ctx.Done():
		return false
	}
}

// interrupt tests that the worker ends when it is interrupted, during a job if there is
// one to test with.
func (t *Trial) interrupt(ctx context.Context, l link) bool {
	what := "ends when interrupted"
	if t.Call != "" {
		// If it fails, the program has ended.
		_ = l.conn.Write(&worker.Frame{Kind: worker.KindCall, ID: 1, Endpoint: t.Call, Arg: t.Arg})
		if f, err := l.read(beginTime); err != nil || f.Kind == worker.KindMessage {
			what += " in the middle of a job"
		}
	}
	switch exit := l.tree.Stop(ctx, nil); exit.Rung {
	case process.Running:
		return t.wrong(what, "it had ended before: %v", exit)
	case process.Killed:
		return t.wrong(what, "it ignores SIGINT and SIGTERM, so it gets killed and cannot clean up")
	case process.Terminated:
		return t.good("%s: not by SIGINT, but by SIGTERM", what)
	default:
		return t.good("%s", what)
	}
}
