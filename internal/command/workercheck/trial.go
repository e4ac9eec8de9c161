// Package workercheck tests whether a program works as a worker, for the command "tandem worker check". It starts the
// program as a pool would, and then sends it frames one at a time.
package workercheck

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/worker"
)

// A Trial tests whether a program works as a worker.
type Trial struct {
	Command []string        // The program and its arguments.
	Ladder  process.Ladder  // How long the program may take to end.
	Call    string          // The endpoint to test with jobs; if empty, no job is run.
	Arg     json.RawMessage // The argument of that endpoint.
	Output  io.Writer       // Gets the output of the program.
	// Report gets the results, in order.
	Report func(Finding)

	streams  bool             // Whether the worker has declared that Call streams.
	features []worker.Feature // The features that the worker has declared.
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
	workTimeout   = time.Minute            // How long to wait for a hello, or for a frame of a job.
	trialMaxBytes = 64 << 20               // The limit of raw bytes, as on a node with default settings.
)

// featureTexts says what each feature of the protocol is good for.
var featureTexts = []struct {
	feature worker.Feature
	text    string
}{
	{worker.FeatureClean, "staying after a cancel by default"},
	{worker.FeatureConcurrent, "concurrency"},
	{worker.FeatureFlow, "flow control"},
	{worker.FeatureBinary, "raw bytes"},
	{worker.FeaturePing, "health checks"},
}

// Run tests the program and reports whether all tests have passed. The error says why it
// could not be tested. When ctx is done, the program is killed, and Run returns the cause.
func (t Trial) Run(ctx context.Context) (ok bool, err error) {
	if err := (pool.Config{Command: t.Command}).Check(); err != nil {
		return false, err
	}
	t.Ladder.Ask = cmp.Or(t.Ladder.Ask, time.Second)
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
		l, err := t.start(ctx, group)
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

// A link is a connection with the program.
type link struct {
	tree    *process.Tree
	in, out *os.File // Our ends of its descriptors 3 and 4.
	conn    *worker.Conn
}

// start starts the program as the first worker of a pool.
func (t *Trial) start(ctx context.Context, group *process.Group) (l link, err error) {
	l.tree, l.in, l.out, err = pool.Dial(ctx, group, process.Command{
		Path: t.Command[0], Args: t.Command[1:], Env: []string{worker.EnvSlot + "=0"},
		Stdout: t.Output, Stderr: t.Output, Ladder: t.Ladder,
	})
	l.conn = worker.NewConn(l.out, l.in)
	return l, err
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

// has reports whether the worker has declared feature.
func (t *Trial) has(feature worker.Feature) bool { return slices.Contains(t.features, feature) }

// next returns the next frame, if it comes within limit. It reports and skips a retire, which may come at any time.
func (t *Trial) next(l link, limit time.Duration) (*worker.Frame, error) {
	for {
		f, err := l.read(limit)
		if err != nil || f.Kind != worker.KindRetire {
			return f, err
		}
		t.good("asks to be replaced: %.200s", f.Reason)
	}
}

// read returns the next frame, if it comes within limit. It checks and skips progress.
func (l link) read(limit time.Duration) (*worker.Frame, error) {
	_ = l.out.SetReadDeadline(time.Now().Add(limit))
	f, err := l.conn.Read()
	for err == nil && f.Kind == worker.KindProgress {
		if _, err = pool.ParseProgress(f); err == nil {
			f, err = l.conn.Read()
		}
	}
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
	f, err := l.read(workTimeout)
	if err == nil {
		err = pool.CheckHello(f)
	}
	if err != nil {
		return t.wrong(what, "%v; %s", err, cli.Named("tandem worker helper prints a library for Python or Node.js, package worker is one for Go"))
	}
	t.features = f.Features
	if t.has(worker.FeatureBinary) {
		l.conn.SetMaxBytes(trialMaxBytes)
	}
	if !first {
		return true
	}
	names := make([]string, len(f.Endpoints))
	for i, d := range f.Endpoints {
		t.streams = t.streams || d.Streams && d.Name == t.Call
		names[i] = d.Name
		if d.Streams {
			names[i] += " (streams)"
		}
	}
	if t.Call != "" && !slices.ContainsFunc(f.Endpoints, func(d worker.Declared) bool { return d.Name == t.Call }) {
		return t.wrong(what, "it has no endpoint %q, only %s", t.Call, strings.Join(names, ", "))
	}
	t.good("%s after %v, with endpoints %s", what, time.Since(begun).Round(time.Millisecond), strings.Join(names, ", "))
	return t.good("%s", t.support())
}

// support says which features the worker has, and which it lacks.
func (t *Trial) support() string {
	var has, lacks []string
	for _, f := range featureTexts {
		if t.has(f.feature) {
			has = append(has, f.text)
		} else {
			lacks = append(lacks, f.text)
		}
	}
	switch {
	case has == nil:
		return "supports only the basic protocol; today's libraries add " + strings.Join(lacks, ", ")
	case lacks == nil:
		return "supports " + strings.Join(has, ", ")
	}
	return "supports " + strings.Join(has, ", ") + "; not " + strings.Join(lacks, ", ")
}

// testProtocol tests everything that a worker must answer, then closes its descriptor 3.
func (t *Trial) testProtocol(ctx context.Context, l link) bool {
	if !t.ping(l, "answers a ping") {
		return false
	}
	unknown := worker.Frame{Endpoint: "no such endpoint"}
	if t.has(worker.FeatureBinary) {
		unknown.Bytes = []byte("\xffraw bytes") // A worker that does not read them fails the next test.
	}
	if !t.failUnknown(l, unknown) {
		return false
	}
	for _, f := range []worker.Frame{{Kind: worker.KindMessage, ID: 1, Value: json.RawMessage("1")}, {Kind: worker.KindCancel, ID: 1, Canceller: "a trial", Reason: "late"}} {
		_ = l.conn.Write(&f) // If it fails, so does the ping.
	}
	if !t.ping(l, "ignores what comes for a job that is over") {
		return false
	}
	if t.Call != "" && (!t.finishJob(l, 2) || !t.cancelJob(l, 3)) {
		return false
	}
	return t.leave(ctx, l)
}

// ping tests that the worker answers a ping, and reports the result as what.
func (t *Trial) ping(l link, what string) bool {
	err := l.conn.Write(&worker.Frame{Kind: worker.KindPing})
	var f *worker.Frame
	if err == nil {
		f, err = t.next(l, answerTimeout)
	}
	if err != nil {
		return t.wrong(what, "%v", err)
	}
	if f.Kind != worker.KindPong {
		return t.wrong(what, "want pong, got %s of job %d", f.Kind, f.ID)
	}
	return t.good("%s", what)
}

// call sends the call of job id, with the members that switch on the worker's features. window is the initial credit.
func (t *Trial) call(l link, id uint64, f worker.Frame, window int) error {
	f.Kind, f.ID = worker.KindCall, id
	if t.has(worker.FeatureFlow) {
		f.Window = window
	}
	if t.has(worker.FeatureBinary) {
		f.MaxBytes = trialMaxBytes
	}
	return l.conn.Write(&f)
}

// failUnknown tests that call, for an endpoint that does not exist, fails its job.
func (t *Trial) failUnknown(l link, call worker.Frame) bool {
	const what = "fails a call of an endpoint that it does not have"
	if err := t.call(l, 1, call, math.MaxInt32); err != nil {
		return t.wrong(what, "%v", err)
	}
	f, err := t.next(l, workTimeout)
	return t.judge(what, 1, f, err, 0, worker.KindError)
}

// finishJob tests that a job runs to its result. With flow control, the job has credit for only one message until
// the worker has answered a ping, so a second message before the pong shows that it ignores its credit.
func (t *Trial) finishJob(l link, id uint64) bool {
	const what = "does a job"
	err := t.call(l, id, worker.Frame{Endpoint: t.Call, Arg: t.Arg}, 1)
	if t.streams && err == nil { // The endpoint may read messages to their end.
		err = l.conn.Write(&worker.Frame{Kind: worker.KindMessage, ID: id, End: true})
	}
	var end *worker.Frame
	messages, pinged := 0, false
	for err == nil && (end == nil || pinged) {
		var f *worker.Frame
		if f, err = t.next(l, workTimeout); err != nil {
			break
		}
		switch {
		case f.Kind == worker.KindPong && pinged:
			pinged = false
			err = l.conn.Write(&worker.Frame{Kind: worker.KindCredit, ID: id, Credit: 1 << 30})
		case f.Kind != worker.KindMessage || f.ID != id:
			end = f
		case pinged:
			return t.wrong(what, "it sent a message without credit; wait for a credit frame, or do not declare flow")
		default:
			if messages++; messages == 1 && t.has(worker.FeatureFlow) {
				pinged, err = true, l.conn.Write(&worker.Frame{Kind: worker.KindPing})
			}
		}
	}
	return t.judge(what, id, end, err, messages, worker.KindResult)
}

// cancelJob tests that a job ends after a cancel. It may also end with a result before that. If the worker can stay
// after a cancel, the job first gets time to begin, and cancelJob reports what it has left behind.
func (t *Trial) cancelJob(l link, id uint64) bool {
	const what = "ends a job when canceled"
	mark := l.tree.Mark()
	if err := t.call(l, id, worker.Frame{Endpoint: t.Call, Arg: t.Arg}, math.MaxInt32); err != nil {
		return t.wrong(what, "%v", err)
	}
	var delay time.Duration
	if t.has(worker.FeatureClean) {
		delay = beginTime
	}
	cancel := worker.Frame{
		Kind: worker.KindCancel, ID: id, Canceller: "a trial", Reason: "to see what happens",
		GraceMS: t.Ladder.Ask.Milliseconds(),
	}
	defer time.AfterFunc(delay, func() { _ = l.conn.Write(&cancel) }).Stop() // If the write fails, so does the read.
	deadline := time.Now().Add(delay + t.Ladder.Ask)
	f, err := t.next(l, delay+t.Ladder.Ask)
	messages := 0
	for ; err == nil && f.Kind == worker.KindMessage && f.ID == id; messages++ {
		if time.Now().After(deadline) {
			return t.wrong(what, "it still sends messages %v after the cancel", t.Ladder.Ask)
		}
		f, err = t.next(l, delay+t.Ladder.Ask)
	}
	if !t.judge(what, id, f, err, messages, worker.KindCanceled, worker.KindResult) {
		return false
	}
	if !t.has(worker.FeatureClean) {
		return true
	}
	const replaced = "would be replaced after this cancel, because "
	switch pids, err := l.tree.StartedSince(mark, nil); {
	case len(pids) > 0:
		return t.good(replaced+"the job has left processes running: %v", pids)
	case !f.Clean:
		return t.good(replaced + "the job has left a thread or task running")
	case err != nil:
		return t.good("leaves no thread or task after this cancel; processes were not checked: %v", err)
	}
	return t.good("stays after this cancel: the job has left nothing running")
}

// judge reports the test what. It has passed if f ends job id with one of the kinds want. err is the error of
// waiting for f, and messages is how many the job has sent before.
func (t *Trial) judge(what string, id uint64, f *worker.Frame, err error, messages int, want ...worker.Kind) bool {
	switch {
	case err != nil:
		return t.wrong(what, "%v", err)
	case f.ID != id:
		return t.wrong(what, "got %s of job %d, want job %d", f.Kind, f.ID, id)
	case !slices.Contains(want, f.Kind):
		return t.wrong(what, "want %s, got %s %.1000s", want[0], f.Kind, strings.TrimSpace(f.Type+" "+f.Message+"\n"+f.Trace))
	}
	end := fmt.Sprintf("%s: %s", what, f.Kind)
	if f.Bytes != nil {
		end += fmt.Sprintf(" of %d bytes", len(f.Bytes))
	} else if text := string(f.Value) + f.Message; text != "" && f.Kind != worker.KindCanceled {
		end += fmt.Sprintf(" %.200s", text)
	}
	if messages > 0 {
		end += fmt.Sprintf(", after %d messages", messages)
	}
	return t.good("%s", end)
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
		_ = t.call(l, 1, worker.Frame{Endpoint: t.Call, Arg: t.Arg}, math.MaxInt32)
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
