//go:build unix

package pool

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/worker"
)

const images = `
import asyncio, multiprocessing, os, signal, subprocess, sys, threading, time, worker

def resize(job, arg):
    print("resizing", arg)
    return {"width": arg["width"] // 2, "trace": job.traceparent}

def info(job, arg):
    return {"ID": job.job_id, "Node": job.node, "Caller": job.caller, "CallerID": job.caller_id}

def echo(job, arg):
    return arg

def fail(job, arg):
    raise ValueError("no luck")

def helper(job, arg):
    return subprocess.run(['sh', '-c', '''` + inherits + `'''], close_fds=False, capture_output=True, text=True).stdout

def long(job, arg):
    return "x" * (16 << 20)

def mutter(job, text):
    sys.stderr.write(text)

def exit(job, status):
    print("so long", file=sys.stderr)
    os._exit(status)

def leave(job, status):
    threading.Thread(target=time.sleep, args=(600,)).start()  # As client libraries do.
    sys.exit(status)

@worker.stream
def double(job, arg):
    for n in job:
        job.send(n * 2)
    return "done"

@worker.stream
def clean(job, path):
    try:
        job.send(os.getpid())
        try:
            job.send(job)
        except TypeError:
            time.sleep(1000)  # What cannot be sent does not shield from a cancel.
    except worker.Canceled as why:
        with open(path, "w") as f:
            f.write(str(why))
        raise

@worker.stream
def deaf(job, arg):
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    todo = [lambda: job.send(os.getpid())]
    while True:
        try:
            try:
                while todo:
                    todo.pop()()
                time.sleep(1000)
            except BaseException as e:
                print("swallowed", repr(e))
        except BaseException:
            pass  # On a busy machine, the next signal may come meanwhile.

@worker.stream
def alerted(job, arg):
    child = subprocess.Popen(["sh", "-c", "trap exit URG; echo; while :; do sleep 0.01; done"], stdout=subprocess.PIPE)
    try:
        child.stdout.readline()
        job.send(os.getpid())
        time.sleep(1000)
    finally:
        child.wait()

def types(job, arg):
    return [type(x).__name__ for x in arg] + arg

def squares(job, method):
    with multiprocessing.get_context(method).Pool(2) as p:
        return p.map(square, [2, 3])

def square(n):
    return n * n

@worker.stream
async def impatient(job, arg):
    all = []
    for _ in range(3):
        try:
            await asyncio.wait_for(job.__aiter__().__anext__(), 0.01)
        except asyncio.TimeoutError:
            pass
    job.send(0)
    async for n in job:
        all.append(n)
    return all

@worker.stream
async def later(job, path):
    job.send("ready")
    try:
        async for n in job:
            await asyncio.sleep(0)
            job.send(n * 2)
        return "done"
    except asyncio.CancelledError:
        await asyncio.sleep(0)
        with open(path, "w") as f:
            f.write(job.canceled)
        raise

async def leave_later(job, status):
    await asyncio.sleep(0)
    sys.exit(status)

worker.serve(resize, info, echo, fail, helper, long, mutter, exit, leave, double, clean, deaf, alerted, types, squares, impatient, later, leave_later)
`

// python returns a pool's Config of the script above. Workers need no installed packages, and -S saves looking for
// them.
func python(t *testing.T) Config {
	t.Helper()
	program, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("needs python3")
	}
	dir := t.TempDir()
	testkit.WritePythonModule(t, filepath.Join(dir, "worker.py"), worker.Python)
	if err := os.WriteFile(filepath.Join(dir, "images.py"), []byte(images), 0o600); err != nil {
		t.Fatal(err)
	}
	return Config{Command: []string{program, "-S", "images.py"}, Dir: dir, Workers: 1}
}

func TestPool_callsPython(t *testing.T) {
	t.Parallel()
	cfg := python(t)
	cfg.MaxMessage = 1 << 20
	s := open(t, cfg)
	const width = 1<<62 + 2 // Which a float64 cannot hold.
	if got, err := cluster.Func[map[string]int64, struct {
		Width int64   `json:"width"`
		Trace *string `json:"trace"`
	}]("resize").Call(s.ctx(), s.to, map[string]int64{"width": width}); got.Width != width/2 || err != nil {
		t.Errorf("resize = %+v, %v", got, err)
	}
	var log testkit.Log
	s.pool.log = log.Logger() // No job runs.
	_, err := cluster.Func[any, any]("fail").Call(s.ctx(), s.to, nil)
	if text := log.String(); strings.Count(text, "job failed") != 1 || strings.Count(text, "images.py") != 1 || !strings.Contains(text, "endpoint=fail") {
		t.Errorf("the log has not the traceback once: %s", text)
	}
	if r, ok := errors.AsType[*cluster.RemoteError](err); !ok || r.Type != "ValueError" || r.Message != "no luck" || !strings.Contains(r.Stack, "images.py") {
		t.Errorf("fail = %#v, want a ValueError with its traceback", err)
	}
	_, err = cluster.Func[any, any]("long").Call(s.ctx(), s.to, nil)
	if r, ok := errors.AsType[*cluster.RemoteError](err); !ok || r.Type != "ValueError" || !strings.Contains(r.Message, "bytes long") {
		t.Errorf("long = %.200v, want a ValueError that tells the length", err)
	}
	_, err = cluster.Func[int, any]("leave").Call(s.ctx(), s.to, 5)
	if r, ok := errors.AsType[*cluster.RemoteError](err); !ok || !strings.Contains(r.Message, "exit status 5") {
		t.Errorf("leave = %v, want exit status 5", err)
	}
	for arg, want := range map[any]string{"bad option": "exit status 1: bad option", 0: "", nil: ""} {
		_, err = cluster.Func[any, any]("leave").Call(s.ctx(), s.to, arg)
		if r, ok := errors.AsType[*cluster.RemoteError](err); (err != nil) != (want != "") || ok && (r.Message != want || r.Type != "SystemExit") {
			t.Errorf("sys.exit(%v) = %v, want %q", arg, err, want)
		}
	}
	if st := s.pool.Stats(); st.Started != 1 || st.Failed != 0 {
		t.Errorf("stats = %+v, want that sys.exit ends a job, not its worker", st)
	}
	s.wantHelperApart()
	got, text, err := exchange[string](s, "double", 3)
	if err != nil || text != "done" || len(got) != 3 || got[2] != 4 {
		t.Errorf("double = %q, %v, on the way %v", text, err, got)
	}
}

// JSON from the gateway and the command stays as it was written: whole and broken numbers of
// any size, and documents with many levels.
func TestPool_pythonGetsTheSameJSON(t *testing.T) {
	t.Parallel()
	s := open(t, python(t))
	deep := strings.Repeat("[", 200) + strings.Repeat("]", 200)
	got, err := cluster.Func[value.JSON, value.JSON]("types").Call(s.ctx(), s.to, value.JSON("[1.0,1.5,18446744073709551617,"+deep+"]"))
	if want := `["float","float","int","list",1.0,1.5,18446744073709551617,` + deep + "]"; string(got) != want || err != nil {
		t.Errorf("got %s, %v\nwant %s", got, err, want)
	}
}

func TestPool_pythonGetsMarkedNumbersAsIntegers(t *testing.T) {
	t.Parallel()
	s := open(t, python(t))
	got, err := cluster.Func[value.JSON, value.JSON]("types").Call(s.ctx(), s.to, value.JSON("[10000000000000000E0]"))
	if want := `["int",10000000000000000]`; string(got) != want || err != nil {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}

// multiprocessing imports the program again in its child processes, unless it forks them.
func TestPool_pythonHasChildProcesses(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	s := open(t, python(t))
	for _, method := range []string{"fork", "spawn", "forkserver"} {
		got, err := cluster.Func[string, []int]("squares").Call(s.ctx(), s.to, method)
		if err != nil || !slices.Equal(got, []int{4, 9}) {
			t.Errorf("%s: %v, %v, want 4 and 9", method, got, err)
		}
	}
}

// Handlers may be coroutines. A cancel ends what they await, and they can await more to clean up.
func TestPool_pythonAwaits(t *testing.T) {
	t.Parallel()
	cfg := python(t)
	cfg.Ladder.Ask = patience
	s := open(t, cfg)
	note := filepath.Join(t.TempDir(), "note")
	later := cluster.Task[string, any, int, any, string]("later")
	for _, cancels := range []bool{false, true} {
		var got []any
		text, err := later.Open(s.ctx(), s.to, note, func(ctx context.Context, c *cluster.Parent[int, any, string], _ any) error {
			for v, err := range c.All(ctx) {
				if err != nil {
					return err
				}
				switch got = append(got, v); {
				case len(got) > 1:
				case cancels:
					c.Cancel(ctx, errEnough)
					return nil
				default:
					if err := errors.Join(c.Send(ctx, 4), c.CloseSend(ctx)); err != nil {
						return err
					}
				}
			}
			return nil
		})
		if want := fmt.Sprint([]any{"ready", 8}); err != nil || !cancels && (text != "done" || fmt.Sprint(got) != want) {
			t.Errorf("got %v, %q, %v, want %s and done", got, text, err, want)
		}
	}
	if text, err := os.ReadFile(note); err != nil || !strings.Contains(string(text), errEnough.Error()) {
		t.Errorf("note = %q, %v, want why", text, err)
	}
	if st := s.pool.Stats(); st.Started != 1 || st.Idle != 1 {
		t.Errorf("stats = %+v, want that the worker stays", st)
	}
	all, err := cluster.Task[any, any, int, int, []int]("impatient").Open(s.ctx(), s.to, nil, func(ctx context.Context, c *cluster.Parent[int, int, []int], _ any) error {
		for _, err := range c.All(ctx) { // It has waited in vain before.
			if err != nil {
				return err
			}
			break
		}
		return errors.Join(c.Send(ctx, 1), c.Send(ctx, 2), c.CloseSend(ctx))
	})
	if err != nil || !slices.Equal(all, []int{1, 2}) {
		t.Errorf("after a timeout, a handler reads %v, %v, want all messages", all, err)
	}
	_, err = cluster.Func[int, any]("leave_later").Call(s.ctx(), s.to, 5)
	if r, ok := errors.AsType[*cluster.RemoteError](err); !ok || r.Message != "exit status 5" {
		t.Errorf("sys.exit(5) = %v, want exit status 5", err)
	}
}

// Scenario J-08: a handler is interrupted wherever it is, learns by whom, and can clean up.
func TestPool_J08_pythonCleansUp(t *testing.T) {
	t.Parallel()
	cfg := python(t)
	cfg.Ladder.Ask = patience
	s := open(t, cfg)
	note := filepath.Join(t.TempDir(), "note")
	_, err := cluster.Task[string, any, any, int, any]("clean").Open(s.ctx(), s.to, note, func(ctx context.Context, c *cluster.Parent[any, int, any], _ any) error {
		for _, err := range c.All(ctx) {
			c.Cancel(ctx, errEnough)
			return err
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(note)
	if err != nil || !strings.Contains(string(text), "far") || !strings.Contains(string(text), errEnough.Error()) {
		t.Errorf("note = %q, %v, want who and why", text, err)
	}
	if st := s.pool.Stats(); st.Started != 1 || st.Idle != 1 {
		t.Errorf("stats = %+v, want that the worker stays", st)
	}
}

// The job ends only when its child has got SIGURG, and the helper itself signals no other process.
func TestPool_signalsPythonBeforeACancel(t *testing.T) {
	t.Parallel()
	cfg := python(t)
	cfg.Ladder.Ask = patience
	s := open(t, cfg)
	if pid := cancelAfterFirst[int](s, "alerted"); dead(pid) {
		t.Errorf("worker %d has not stayed", pid)
	}
}

// Scenarios J-09, J-11.
func TestPool_J09_J11_pythonThatSwallowsEverything(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	cfg := python(t)
	cfg.Ladder = Ladder{Ask: time.Second, Interrupt: time.Second, Terminate: time.Second}
	s := open(t, cfg)
	if pid := cancelAfterFirst[int](s, "deaf"); !dead(pid) {
		t.Errorf("worker %d is left", pid)
	}
	if st := s.pool.Stats(); st.Killed != 1 {
		t.Errorf("stats = %+v, want one killed", st)
	}
}
