//go:build unix

package workercheck

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/worker"
)

// role is the variable that makes the test binary the program under test.
const role = "TANDEM_WORKERCHECK_TEST"

// as returns the command that runs the test binary in a role. A race detector would otherwise delay its exit.
func as(what string) []string {
	return []string{"env", role + "=" + what, "GORACE=atexit_sleep_ms=0", os.Args[0]}
}

func TestMain(m *testing.M) {
	hello := func(version int) *worker.Conn {
		conn := worker.NewConn(os.NewFile(3, "in"), os.NewFile(4, "out"))
		_ = conn.Write(&worker.Frame{Kind: worker.KindHello, Version: version, Endpoints: []worker.Declared{{Name: "run"}}})
		return conn
	}
	switch os.Getenv(role) {
	case "":
		testkit.BypassPythonLauncher()
		os.Exit(m.Run())
	case "worker":
		_ = worker.Serve(
			worker.Func("pid", func(context.Context, any) (int, error) { return os.Getpid(), nil }),
			worker.Func("panic", func(context.Context, any) (int, error) { panic("oh") }),
			worker.Stream("sum", func(ctx context.Context, job *worker.Job, _ any) (sum int, err error) {
				for range job.Messages(ctx) {
					sum++
				}
				return sum, nil
			}),
		)
	case "odd":
		_ = hello(worker.Version).Write(&worker.Frame{Kind: worker.KindResult, ID: 7})
		time.Sleep(testkit.Timeout)
	case "future":
		hello(99)
	case "prints":
		_, _ = os.NewFile(4, "out").WriteString("hello, world")
	case "silent":
		fmt.Println("I have nothing to say")
		time.Sleep(testkit.Timeout)
	case "broken":
		os.Exit(3)
	}
}

func TestTrial_findsWhatIsWrong(t *testing.T) {
	testkit.SkipIfShort(t)
	ladder := process.Ladder{Ask: testkit.Timeout, Interrupt: testkit.Timeout}
	for _, c := range []struct {
		what, call string
		found      []string // one for each line; the last one is wrong if it ends in a “!”
	}{
		{"worker", "", []string{"says hello", "supports concurrency, flow control, raw bytes, health checks; not staying", "answers a ping", "fails a call", "ignores what", "ends when descriptor 3", "ends when interrupted"}},
		{"worker", "pid", []string{"says hello", "supports", "answers", "fails", "ignores", "does a job: result", "ends a job when canceled", "ends when desc", "ends when interrupted"}},
		{"worker", "sum", []string{"says hello", "supports", "answers", "fails", "ignores", "does a job: result 0", "ends a job when canceled: canceled", "ends when desc", "in the middle of a job"}},
		{"worker", "panic", []string{"says hello", "supports", "answers", "fails", "ignores", "want result, got error panic oh!"}},
		{"worker", "nope", []string{`it has no endpoint "nope", only pid, panic!`}},
		{"broken", "", []string{"says hello: the program ended: exit status 3!"}},
		{"future", "", []string{"speaks version 99!"}},
		{"prints", "", []string{"something else write to this descriptor!"}},
		{"odd", "", []string{"says hello", "supports", "answers a ping!"}},
	} {
		var got []string
		ok, err := Trial{Command: as(c.what), Ladder: ladder, Call: c.call, Arg: json.RawMessage("null"), Output: io.Discard, Report: func(f Finding) {
			line := f.What
			if f.Wrong {
				line += ": " + f.Why + "!"
			}
			got = append(got, line)
		}}.Run(t.Context())
		fits := len(got) == len(c.found)
		for i := range min(len(got), len(c.found)) {
			want, wrong := strings.CutSuffix(c.found[i], "!")
			fits = fits && strings.Contains(got[i], want) && strings.HasSuffix(got[i], "!") == wrong
		}
		if !fits || err != nil || ok == strings.HasSuffix(got[len(got)-1], "!") {
			t.Errorf("%s, call %q: %v, %v\n%s\nwant %q", c.what, c.call, ok, err, strings.Join(got, "\n"), c.found)
		}
	}
}

func TestTrial_knowsFeatures(t *testing.T) {
	if testing.Short() {
		t.Skip("starts Python several times")
	}
	t.Parallel()
	const program = `
import os, threading, time, worker
def count(job, arg):
    if arg == "retire" and job.id == 2:
        job.retire("enough")
    if arg == "no credit":
        os.write(4, b'\0\0\0\x1a{"frame":"message","id":2}' * 2)
    if arg == "thread" and job.id == 3:
        threading.Thread(target=time.sleep, args=(1000,), daemon=True).start()
    yield from range(3)
    return b"abc"
worker.serve(count)
`
	dir := t.TempDir()
	testkit.WritePythonModule(t, filepath.Join(dir, "worker.py"), worker.Python)
	command, ladder := []string{"env", "PYTHONPATH=" + dir, "python3", "-c", program}, process.Ladder{Ask: 4 * time.Second}
	for arg, want := range map[string][]string{
		"retire":    {"supports staying after a cancel", "asks to be replaced: enough", "result of 3 bytes, after 3 messages"},
		"thread":    {"would be replaced after this cancel, because the job has left a thread"},
		"no credit": {"does a job: it sent a message without credit"},
	} {
		var got string
		ok, err := Trial{Command: command, Ladder: ladder, Call: "count", Arg: json.RawMessage(`"` + arg + `"`), Output: io.Discard, Report: func(f Finding) {
			got += f.What + ": " + f.Why + "\n"
		}}.Run(t.Context())
		if err != nil || ok == (arg == "no credit") || slices.ContainsFunc(want, func(w string) bool { return !strings.Contains(got, w) }) {
			t.Errorf("%s: %v, %v\n%swant %q", arg, ok, err, got, want)
		}
	}
}

func TestTrial_endsWithItsContext(t *testing.T) {
	ctx, stop := context.WithCancelCause(t.Context())
	enough := errors.New("enough")
	printed := writerFunc(func(line []byte) { // The program sends no hello.
		stop(enough)
	})
	ok, err := Trial{Command: as("silent"), Output: printed, Report: func(f Finding) { t.Errorf("found %+v", f) }}.Run(ctx)
	if !errors.Is(err, enough) {
		t.Errorf("Run = %v, %v; want the cause", ok, err)
	}
}

type writerFunc func(line []byte)

func (f writerFunc) Write(line []byte) (int, error) { f(line); return len(line), nil }
