//go:build linux

package pool

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// modelScript is a worker that stands for a model on a device. Files in its directory make it misbehave.
const modelScript = `
import asyncio, fcntl, os, signal, subprocess, sys, threading, time, worker

version, gpu = os.environ.get("VERSION", ""), os.environ.get("GPU")
if version == "broken":
    sys.exit("no module named torch")
if gpu:
    device = open("gpu" + gpu, "w")
    try:
        fcntl.flock(device, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        open("shared", "w")
        raise
server = os.environ.get("SERVER") and subprocess.Popen(["sleep", "600"])

def about(job, arg):
    return {"PID": os.getpid(), "Slot": worker.slot, "GPU": gpu, "Version": version, "Server": server and server.pid}

def infer(job, arg):
    if arg == "invalid":
        raise worker.BadRequest("the prompt is empty")
    if arg == "retire":
        job.retire("the device is hot")
    if gpu and os.path.exists("dies" + gpu):
        os._exit(1)
    if arg == "fail" or gpu and os.path.exists("fails" + gpu):
        raise RuntimeError("CUDA error")
    return os.getpid()

killed = []

def leave(job, what):
    if what == "thread":
        threading.Thread(target=time.sleep, args=(600,), daemon=True).start()
    child = what in ("child", "tidy") and subprocess.Popen(["sleep", "600"])
    pid = child.pid if child else os.getpid()
    if what == "daemon":
        pid = int(subprocess.check_output("setsid sleep 600 >/dev/null & echo $!", shell=True))
    try:
        yield pid
        while True:
            time.sleep(0.01)
    finally:
        if what == "tidy":
            child.kill()
            killed.append(child)  # So that subprocess does not reap it.

async def count(job, n):
    for i in range(n):
        yield i
        await asyncio.sleep(0.01)

async def flood(job, arg):
    while True:
        yield "x" * 10000

async def hold(job, arg):
    print("secret of", arg, file=sys.stderr)
    open(os.path.join(os.environ["TMPDIR"], arg), "w").close() if arg else None
    yield os.getpid()
    async for message in job:
        if message == 1:
            os._exit(3)
        yield len(os.listdir(os.environ["TMPDIR"])) if arg else 0

async def spawn(job, arg):
    yield 0
    async for _ in job:
        yield subprocess.Popen(["sleep", "600"]).pid

async def burst(job, what):
    yield subprocess.Popen(["sleep", "600"]).pid if what == "child" else 0
    async for _ in job:
        pass
    for i in range(2000):
        yield i

async def garble(job, what):
    body = b'{"frame":"%s","id":%d,"value":"secret\xff"' % (what.encode(), job.id) + b"}" * (what != "syntax")
    os.write(4, len(body).to_bytes(4, "big") + body)
    yield 0

async def deaf(job, arg):
    job.send(os.getpid())
    while True:
        try:
            await asyncio.sleep(600)
        except asyncio.CancelledError:
            pass

@worker.stream
def doze(job, arg):
    threading.Thread(target=lambda: job.send(dozing.wait() + 0)).start()
    dozing.set()
    time.sleep(600)

dozing = threading.Event()

async def late(job, arg):
    threading.Thread(target=await_gate, daemon=True).start()
    yield os.getpid()
    await asyncio.sleep(600)

def await_gate():
    while not os.path.exists("gate"):
        time.sleep(0.005)

def teardown():
    time.sleep(0.01)
    open("teardown%d" % os.getpid(), "w").close()

def extra(job, arg):
    return version

worker.serve(about, infer, leave, count, flood, hold, spawn, burst, garble, worker.stream(deaf), doze, late,
             *[extra] * (version == "extra"), teardown=teardown if os.environ.get("TEARDOWN") else None)
`

// model returns cfg for a pool of modelScript. Unless cfg has a ladder, workers have ample time to answer a cancel.
func model(t *testing.T, cfg Config) Config {
	t.Helper()
	base := python(t)
	cfg.Dir = base.Dir
	cfg.Command = []string{base.Command[0], "-S", "model.py"}
	if err := os.WriteFile(filepath.Join(cfg.Dir, "model.py"), []byte(modelScript), 0o600); err != nil {
		t.Fatal(err)
	}
	if cfg.Ladder == (Ladder{}) {
		cfg.Ladder.Ask = patience
	}
	return cfg
}

// A replica is what the endpoint about says.
type replica struct {
	PID, Slot, Server int
	GPU, Version      string
}

func (s *fixture) about() replica {
	s.Helper()
	r, err := cluster.Func[any, replica]("about").Call(s.ctx(), s.to, nil)
	if err != nil {
		s.Fatal(err)
	}
	return r
}

// A liveJob is a streaming job that runs while the test goes on.
type liveJob struct {
	first    int      // Its first message.
	messages chan int // Its further messages.
	input    chan int // Its input, which ends when the channel is closed.
	cancel   context.CancelCauseFunc
	ended    chan error
}

// begin opens endpoint, and returns after its first message.
func (s *fixture) begin(endpoint string, arg any) *liveJob {
	s.Helper()
	ctx, cancel := context.WithCancelCause(s.ctx())
	j := &liveJob{messages: make(chan int, 100), input: make(chan int), cancel: cancel, ended: make(chan error, 1)}
	go func() {
		_, err := stream[int](endpoint).Open(ctx, s.to, arg, func(ctx context.Context, c *opener[int], _ any) error {
			var wg sync.WaitGroup
			defer wg.Wait()
			ctx, stop := context.WithCancel(ctx)
			defer stop()
			wg.Go(func() {
				for {
					select {
					case <-ctx.Done():
						return
					case n, ok := <-j.input:
						if !ok {
							_ = c.CloseSend(ctx)
							return
						}
						_ = c.Send(ctx, n)
					}
				}
			})
			for v, err := range c.All(ctx) {
				if err != nil {
					return err
				}
				j.messages <- v
			}
			return nil
		})
		j.ended <- err
	}()
	j.first = testkit.Receive(s, "the first message of "+endpoint, j.messages)
	return j
}

// end cancels the job, and waits until the cancel is answered.
func (j *liveJob) end(t testing.TB) {
	t.Helper()
	j.cancel(errEnough)
	if err := testkit.Receive(t, "the end of the job", j.ended); !errors.Is(err, errEnough) {
		t.Errorf("a canceled job ends with %v", err)
	}
}

// finish ends the input of the job, which must then succeed.
func (j *liveJob) finish(t testing.TB) {
	t.Helper()
	close(j.input)
	if err := testkit.Receive(t, "the end of the job", j.ended); err != nil {
		t.Errorf("a job that was not canceled: %v", err)
	}
}

func TestCancel_keepsTheWorkerAndItsOlderProcesses(t *testing.T) {
	t.Parallel()
	s := open(t, model(t, Config{Workers: 1, Env: map[string]string{"SERVER": "1"}}))
	before := s.about()
	for _, what := range []string{"nothing", "tidy"} {
		j := s.begin("leave", what)
		j.end(t)
		if after := s.about(); after != before || dead(before.Server) {
			t.Errorf("%s: the worker is %+v, and was %+v", what, after, before)
		}
		if what == "tidy" && !dead(j.first) {
			t.Error("the child that the job has killed is still a zombie")
		}
	}
}

func TestCancel_endsWhatTheJobLeavesBeforeItIsAnswered(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	for name, keep := range map[string]*bool{"default": nil, "keep": new(true)} {
		t.Run(name, func(t *testing.T) {
			s := open(t, model(t, Config{Workers: 1, Keep: keep, Ladder: Ladder{Ask: 200 * time.Millisecond}}))
			for _, what := range []string{"child", "daemon", "thread"} {
				j := s.begin("leave", what)
				j.end(t)
				if !dead(j.first) {
					t.Errorf("the %s of a canceled job still runs", what)
				}
			}
		})
	}
}

func TestCancel_replacesTheWorkerIfKeepIsFalse(t *testing.T) {
	t.Parallel()
	s := open(t, model(t, Config{Workers: 1, Keep: new(false)}))
	j := s.begin("leave", "nothing")
	j.end(t)
	if !dead(j.first) {
		t.Error("the worker has stayed")
	}
}

// One worker streams to 64 clients. Each stream that is not canceled arrives whole.
func TestConcurrency_randomCancelsDisturbNoOtherStream(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	cancelStreamsAtRandom(t, 200)
}

func TestLongConcurrency_randomCancelsDisturbNoOtherStream(t *testing.T) {
	t.Parallel()
	cancelStreamsAtRandom(t, 1000*testkit.Long(t))
}

func cancelStreamsAtRandom(t *testing.T, cancels int) {
	s := open(t, model(t, Config{Concurrency: 64}))
	const length = 10
	var canceled, whole atomic.Int64
	var wg sync.WaitGroup
	for client := range uint64(64) {
		wg.Go(func() {
			for random := rand.New(rand.NewPCG(client, 0)); canceled.Load() < int64(cancels) && !t.Failed(); {
				got, stopAt := 0, random.IntN(length*3/2)
				_, err := stream[int]("count").Open(t.Context(), s.to, length, func(ctx context.Context, c *opener[int], _ any) error {
					for v, err := range c.All(ctx) {
						if err != nil || v != got {
							return fmt.Errorf("message %d is %d: %w", got, v, err)
						}
						if got == stopAt {
							c.Cancel(ctx, errEnough)
							canceled.Add(1)
							return nil
						}
						got++
					}
					whole.Add(1)
					return nil
				})
				if err != nil || got != min(stopAt, length) {
					t.Errorf("%d messages, want %d: %v", got, min(stopAt, length), err)
				}
			}
		})
	}
	wg.Wait()
	if st := s.pool.Stats(); st.Started != 1 || whole.Load() == 0 {
		t.Errorf("%d whole streams, stats = %+v, want one worker", whole.Load(), st)
	}
}

func TestConcurrency_aSlowReaderStallsNoOtherJob(t *testing.T) {
	t.Parallel()
	s := open(t, model(t, Config{Concurrency: 2}))
	slow := s.to.WithBuffer(cluster.Buffer{Size: 1, Overrun: cluster.OverrunBlocks})
	_, err := stream[string]("flood").Open(s.ctx(), slow, nil, func(ctx context.Context, c *opener[string], _ any) error {
		testkit.Eventually(t, "the buffer of the job is full", func() bool { return s.pool.buffered() >= window/2 })
		for range 20 {
			s.about()
		}
		if n := s.pool.buffered(); n > window+20_000 {
			t.Errorf("%d bytes are buffered", n)
		}
		c.Cancel(ctx, errEnough)
		return nil
	})
	if st := s.pool.Stats(); err != nil || st.Started != 1 || st.Idle != 1 {
		t.Errorf("flood = %v, stats = %+v, want that the worker stays", err, st)
	}
}

// buffered returns how many bytes of messages wait for their openers.
func (p *Pool) buffered() (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, j := range p.jobs {
		if s := j.stream; s != nil {
			s.update(func() { n += s.buffered })
		}
	}
	return n
}

func TestConcurrency_aJobThatIgnoresItsCancelIsEnded(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	t.Run("after the others", func(t *testing.T) {
		s := open(t, model(t, Config{Concurrency: 2, Ladder: quick, DrainTimeout: patience}))
		other, deaf := s.begin("hold", ""), s.begin("deaf", nil)
		deaf.cancel(errEnough)
		other.input <- 0
		testkit.Receive(t, "an answer during the drain", other.messages)
		other.finish(t)
		deaf.end(t)
		if !dead(deaf.first) || s.about().PID == deaf.first {
			t.Error("the worker has stayed")
		}
	})
	for name, cfg := range map[string]Config{"after the timeout": {DrainTimeout: time.Millisecond}, "by a kill": {DrainTimeout: time.Hour}} {
		t.Run(name, func(t *testing.T) {
			cfg.Concurrency, cfg.Ladder = 2, quick
			s := open(t, model(t, cfg))
			other, deaf := s.begin("hold", ""), s.begin("deaf", nil)
			if name == "by a kill" {
				deaf.cancel(cluster.Kill(errEnough))
			}
			deaf.end(t)
			if !dead(deaf.first) {
				t.Error("the worker has stayed")
			}
			r, ok := errors.AsType[*cluster.RemoteError](testkit.Receive(t, "the end of the other job", other.ended))
			if !ok || r.Type != "worker_replaced" || errors.Is(r, context.Canceled) ||
				!strings.Contains(r.Message, "canceled by far") || !strings.Contains(r.Message, errEnough.Error()) {
				t.Errorf("the other job ends with %v, want who canceled and why", r)
			}
		})
	}
}

func TestConcurrency_jobThatEndsWithItsNeighbourIsInterrupted(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	s := open(t, model(t, Config{Concurrency: 2, Ladder: quick, DrainTimeout: time.Millisecond}))
	ctx, tracker := s.track("")
	_, err := stream[int]("hold").Open(ctx, s.near.Portal(s.to.ID()), "", func(ctx context.Context, _ *opener[int], _ any) error {
		s.begin("deaf", nil).end(t)
		<-ctx.Done()
		return nil
	})
	if facts := tracker.Facts(); err == nil || !facts.IsInterrupted || facts.NoRetry {
		t.Errorf("got %v and %+v, want an interruption", err, facts)
	}
}

func TestConcurrency_processesCountOnlyForTheirOwnJob(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	s := open(t, model(t, Config{Concurrency: 2}))
	innocent, parent := s.begin("hold", ""), s.begin("spawn", nil)
	parent.input <- 0
	child := testkit.Receive(t, "the child", parent.messages)
	innocent.end(t)
	if dead(child) || dead(innocent.first) {
		t.Error("the cancel of a job has ended the process of another")
	}
	parent.end(t)
	if !dead(child) {
		t.Error("the process of a canceled job still runs")
	}
}

func TestConcurrency_jobsShareNeitherErrorsNorCleanups(t *testing.T) {
	t.Parallel()
	s := open(t, model(t, Config{Concurrency: 2, Tmp: true}))
	alice := s.begin("hold", "alice")
	s.begin("hold", "bob").finish(t)
	alice.input <- 0
	if testkit.Receive(t, "the number of files", alice.messages) != 2 {
		t.Error("files were removed while a job ran")
	}
	alice.finish(t)
	carol := s.begin("hold", "carol")
	carol.input <- 0
	if testkit.Receive(t, "the number of files", carol.messages) != 1 {
		t.Error("files were left after the last job")
	}
	dave := s.begin("hold", "dave")
	dave.input <- 1
	for _, j := range []*liveJob{carol, dave} {
		if err := testkit.Receive(t, "the end of the job", j.ended); err == nil || !strings.HasSuffix(err.Error(), "exit status 3") {
			t.Errorf("the job ends with %v, want no quote of standard error", err)
		}
	}
}

func TestConcurrency_needsAWorkerThatHasIt(t *testing.T) {
	t.Parallel()
	_, err := Start(t.Context(), Config{Concurrency: 2, Ladder: quick}.as("odd"), nil)
	if err == nil || !strings.Contains(err.Error(), "update its library") {
		t.Errorf("Start = %v", err)
	}
}
