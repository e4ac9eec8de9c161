package gateway

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/large"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/worker"
)

const largeScript = `import os, time, worker
calls = 0
def echo(job, arg: bytes):
    global calls
    calls += 1
    return arg
def text(job, arg): return len(arg)
def state(job, arg): return [os.getpid(), calls]
def make(job, size): return bytes(size)
def half(job, size):
    head = b'{"frame":"result","id":%d,"bytes":%d}' % (job.id, size)
    with open(4, "wb", closefd=False) as pipe:
        pipe.write(len(head).to_bytes(4, "big") + head + bytes(size // 2))
    while not os.path.exists("go-on"):
        time.sleep(0.01)
    os._exit(3)
worker.serve(echo, text, state, make, half)
`

const (
	asBytes = "Content-Type: " + web.Bytes
	resends = "X-Tandem-Resend: true"
)

// A largeWorld has the pool py, which runs largeScript.
type largeWorld struct {
	*world
	pool    *pool.Pool
	node    *cluster.Node  // that of the pool
	carrier *large.Carrier // likewise
	actor   identity.UUID
	dir     string
}

// nearAndFar runs test with the pool on the gateway's node, and on another one. change may be nil.
func nearAndFar(t *testing.T, change func(*pool.Config), test func(w *largeWorld)) {
	t.Helper()
	if !testkit.HasRaceDetector() { // With it, large copies hold up the nodes of other tests.
		t.Parallel()
	}
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("needs python3")
	}
	for _, where := range []string{"near", "far"} {
		t.Run(where, func(t *testing.T) {
			t.Parallel()
			test(newLargeWorld(t, where == "far", change))
		})
	}
}

func newLargeWorld(t *testing.T, isFar bool, change func(*pool.Config)) *largeWorld {
	t.Helper()
	w := &largeWorld{carrier: new(large.Carrier), dir: t.TempDir()}
	w.world = newWorld(t, Config{Values: w.carrier})
	w.gateway.startTime = time.Hour
	w.node = w.near
	if isFar {
		w.must(w.carrier.Provide(w.near, func(identity.UUID) int { return 0 }))
		w.node, w.carrier = w.far, new(large.Carrier)
	}
	var ready atomic.Pointer[pool.Pool]
	w.must(w.carrier.Provide(w.node, func(identity.UUID) int { return ready.Load().FetchLimit() }))
	testkit.WritePythonModule(t, filepath.Join(w.dir, "worker.py"), worker.Python)
	w.must(os.WriteFile(filepath.Join(w.dir, "main.py"), []byte(largeScript), 0o600))
	cfg := pool.Config{Command: []string{"python3", "-S", "main.py"}, Dir: w.dir, Workers: 1, Values: w.carrier}
	cfg.Ladder.Ask = testkit.Timeout
	if change != nil {
		change(&cfg)
	}
	var err error
	w.pool, err = pool.Start(testkit.Soon(t), cfg, nil)
	w.must(err)
	t.Cleanup(func() { w.must(w.pool.Close(context.Background())) })
	ready.Store(w.pool)
	actor, err := w.node.Spawn(testkit.Soon(t), "py", w.pool.Endpoints()...)
	w.must(err)
	w.actor = actor.ID().UUID
	w.state()
	return w
}

func (w *largeWorld) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// state returns the worker's process id, and how often echo has run.
func (w *largeWorld) state() (state [2]int) {
	w.Helper()
	_, body := w.do("POST", "/v1/actors/py/state", "null")
	w.must(json.Unmarshal([]byte(body), &state))
	return state
}

// largeSample returns n random bytes. They begin like an encoded value, which must not change them.
func largeSample(n int) string {
	data := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	copy(data, "\xda\x00\x00\xd9\xf7\xfe")
	data[n-1] = 'x' // world.do drops a last newline.
	return string(data)
}

// echoes checks that the endpoint at path returns 5 MiB as they are.
func (w *largeWorld) echoes(path string, headers ...string) *http.Response {
	w.Helper()
	want := largeSample(5<<20 + 1)
	resp, got := w.do("POST", path, want, append(headers, asBytes, resends)...)
	if resp.StatusCode != http.StatusOK || got != want {
		w.Errorf("%s: got %s with %d bytes, %.200q; want the %d that were sent", path, resp.Status, len(got), got, len(want))
	}
	return resp
}

// beginUpload sends the first half of data to echo, and returns when the job has its worker.
func (w *largeWorld) beginUpload(data string) *net.TCPConn {
	w.Helper()
	c := w.sendHalf(data, asBytes, resends)
	testkit.Eventually(w, "a worker for the incomplete argument", func() bool { return w.pool.Stats().Running == 1 })
	return c
}

// sendHalf sends the first half of data to echo.
func (w *largeWorld) sendHalf(data string, headers ...string) *net.TCPConn {
	w.Helper()
	c, err := net.Dial("tcp", w.addr)
	w.must(err)
	w.Cleanup(func() { _ = c.Close() })
	_, err = fmt.Fprintf(c, "POST /v1/actors/py/echo HTTP/1.1\r\nHost: %s\r\n%s\r\nContent-Length: %d\r\n\r\n%s",
		w.addr, strings.Join(headers, "\r\n"), len(data), data[:len(data)/2])
	w.must(err)
	return c.(*net.TCPConn)
}

// answerOn returns the status and the body of the answer that arrives on c.
func (w *largeWorld) answerOn(c net.Conn) (status int, body string) {
	w.Helper()
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	w.must(err)
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	w.must(err)
	return resp.StatusCode, string(data)
}

// beginDownload calls an endpoint with size, and returns when its result has begun to arrive.
func (w *largeWorld) beginDownload(path string, size int) io.Reader {
	w.Helper()
	resp, err := w.client.Do(w.request("POST", path, fmt.Sprint(size), "Accept: "+web.Bytes))
	w.must(err)
	w.Cleanup(func() { _ = resp.Body.Close() })
	if resp.StatusCode != http.StatusOK || resp.ContentLength != int64(size) {
		w.Fatalf("got %s with the length %d, want %d bytes", resp.Status, resp.ContentLength, size)
	}
	return resp.Body
}

func TestLarge_valuesArriveEqualInEveryForm(t *testing.T) {
	nearAndFar(t, nil, func(w *largeWorld) {
		w.echoes("/v1/actors/py/echo")
		want := largeSample(3 << 20)
		resp, err := w.client.Do(w.request("POST", "/v1/actors/py/echo", want, asBytes, resends, "Accept: "+web.Frames))
		w.must(err)
		defer resp.Body.Close()
		frames := bufio.NewReader(resp.Body)
		var f Frame
		for f.Type != frameEnd {
			line, err := frames.ReadBytes('\n')
			w.must(errors.Join(err, json.Unmarshal(line, &f)))
		}
		if got, err := io.ReadAll(frames); err != nil || f.Size == nil || *f.Size != len(want) || string(got) != want {
			w.Errorf("frames: got %+v, %d bytes and %v", f, len(got), err)
		}
		if _, got := w.do("POST", "/v1/actors/py/text", want, asBytes, resends, "Accept: "+web.JSON); got != fmt.Sprint(4<<20) {
			w.Errorf("a function that takes base64 got %.200s characters, want %d", got, 4<<20)
		}
		if _, got := w.do("POST", "/v1/actors/py/make", fmt.Sprint(3<<20)); got != `"`+strings.Repeat("A", 4<<20)+`"` {
			w.Errorf("as JSON: got %d bytes, %.100s", len(got), got)
		}
		p, err := w.near.Find(testkit.Soon(w), "py")
		w.must(err)
		if got, err := cluster.Func[[]byte, []byte]("echo").Call(testkit.Soon(w), p, []byte(want)); err != nil || string(got) != want {
			w.Errorf("a caller in Go got %d bytes and %v", len(got), err)
		}
		testkit.Eventually(w, "the end of all contexts", func() bool { return len(w.gateway.jobs.List()) == 0 })
	})
}

func TestLarge_aKeyRunsTheWorkOnce(t *testing.T) {
	nearAndFar(t, nil, func(w *largeWorld) {
		w.echoes("/v1/actors/py/echo", "Idempotency-Key: k")
		resp := w.echoes("/v1/actors/py/echo", "Idempotency-Key: k")
		if calls := w.state()[1]; calls != 1 || resp.Header.Get(headerReplayed) != "true" {
			w.Errorf("got %d calls and %v, want one call and a replay", calls, resp.Header)
		}
	})
}

func TestLarge_othersGetTheArgumentWhole(t *testing.T) {
	withoutParts := func(cfg *pool.Config) {
		_ = os.WriteFile(filepath.Join(cfg.Dir, "worker.py"), []byte(strings.Replace(worker.Python, `"parts", `, "", 1)), 0o600)
	}
	nearAndFar(t, withoutParts, func(w *largeWorld) {
		if limit := w.pool.FetchLimit(); limit != 0 {
			w.Errorf("the pool fetches %d bytes for a worker that takes no parts", limit)
		}
		w.echoes("/v1/actors/py/echo")
		// Like a node of an earlier release, this one has no service for large values.
		old := w.world.node(cluster.Config{Name: "old", Peer: w.far})
		_, err := old.Spawn(testkit.Soon(w), "go", cluster.Func[[]byte, []byte]("echo").Serve(func(_ context.Context, b []byte) ([]byte, error) { return b, nil }))
		w.must(err)
		w.echoes("/v1/actors/go/echo")
		p, err := old.Find(testkit.Soon(w), "py")
		w.must(err)
		if got, err := cluster.Func[int, []byte]("make").Call(testkit.Soon(w), p, 3<<20); err != nil || !bytes.Equal(got, make([]byte, 3<<20)) {
			w.Errorf("a caller on that node got %d bytes and %v", len(got), err)
		}
	})
}

func TestLarge_L1_aRefusedJobKeepsItsArgument(t *testing.T) {
	refuseOnce := func(cfg *pool.Config) {
		var jobs atomic.Int64
		cfg.Hold = func(context.Context) error {
			if jobs.Add(1) == 2 { // The first is that of newLargeWorld.
				return cluster.ErrBusy
			}
			return nil
		}
	}
	nearAndFar(t, refuseOnce, func(w *largeWorld) {
		_, err := w.node.Spawn(testkit.Soon(w), "py", w.pool.Endpoints()...)
		w.must(err)
		w.echoes("/v1/actors/py/echo")
	})
}

func TestLarge_L3_anArgumentThatBreaksOffReachesNoFunction(t *testing.T) {
	nearAndFar(t, nil, func(w *largeWorld) {
		before := w.state()
		c := w.beginUpload(largeSample(8 << 20))
		w.must(c.CloseWrite())
		if status, body := w.answerOn(c); status != http.StatusBadRequest || !strings.Contains(body, "broke off") {
			w.Errorf("got %d %s, want that the body broke off", status, body)
		}
		if after := w.state(); after != before {
			w.Errorf("the worker and its calls are %v, want %v", after, before)
		}
		w.echoes("/v1/actors/py/echo")
	})
}

// finishRefusedUpload sends the second half of data, and checks that the job is refused.
func (w *largeWorld) finishRefusedUpload(c net.Conn, data string) {
	w.Helper()
	_, err := io.WriteString(c, data[len(data)/2:])
	w.must(err)
	status, body := w.answerOn(c)
	if status != http.StatusTooManyRequests || !strings.Contains(body, "send it again") || !strings.Contains(body, `"begun":false`) {
		w.Errorf("got %d %.500s, want a refusal", status, body)
	}
	w.echoes("/v1/actors/py/echo")
}

func TestLarge_L4_aSilentUploaderLosesItsWorkerToAWaitingJob(t *testing.T) {
	nearAndFar(t, nil, func(w *largeWorld) {
		before, data := w.state(), largeSample(8<<20)
		c := w.beginUpload(data)
		if after := w.state(); after != before {
			w.Errorf("the worker and its calls are %v, want %v", after, before)
		}
		w.finishRefusedUpload(c, data)
	})
}

func TestLarge_L4_theDeathOfAWorkerDuringAnUploadRefusesTheJob(t *testing.T) {
	nearAndFar(t, nil, func(w *largeWorld) {
		process, err := os.FindProcess(w.state()[0])
		w.must(err)
		data := largeSample(8 << 20)
		c := w.beginUpload(data)
		testkit.Eventually(w, "the first part", func() bool {
			jobs := w.gateway.jobs.List()
			return len(jobs) == 1 && w.gateway.jobs.Argument(jobs[0].ID, w.actor).IsTaken()
		})
		w.must(process.Kill())
		w.finishRefusedUpload(c, data)
	})
}

func TestLarge_aClientThatDoesNotResendOutlastsOtherJobsAndTheWorker(t *testing.T) {
	nearAndFar(t, nil, func(w *largeWorld) {
		want := largeSample(24 << 20) // Sockets hold less than half of it.
		c := w.sendHalf(want, asBytes)
		first := w.state()[0]
		process, err := os.FindProcess(first)
		w.must(err)
		w.must(process.Kill())
		testkit.Eventually(w, "another worker", func() bool {
			resp, _ := w.do("POST", "/v1/actors/py/state", "null")
			return resp.StatusCode == http.StatusOK && w.state()[0] != first
		})
		_, err = io.WriteString(c, want[len(want)/2:])
		w.must(err)
		if status, got := w.answerOn(c); status != http.StatusOK || got != want {
			w.Errorf("got %d with %d bytes, want the %d that were sent", status, len(got), len(want))
		}
	})
}

func TestLarge_theTimeOfTheWorkBeginsAfterTheUpload(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{Values: new(large.Carrier)})
	r := &http.Request{ContentLength: 2 * large.Min}
	for _, tt := range []struct {
		from       string
		kill, want bool
	}{{"", false, true}, {"worker", false, false}, {"", true, false}} {
		in := new(runInput)
		in.Type, in.Resend = web.Bytes, true
		in.From, in.Kill = tt.from, tt.kill
		if got := w.gateway.mayStream(r, in, 64<<20); got != tt.want {
			t.Errorf("with %+v, mayStream = %t", tt, got)
		}
	}
}

func TestLarge_aCancelFreesTheWorkerOfASilentUploader(t *testing.T) {
	nearAndFar(t, nil, func(w *largeWorld) {
		before := w.state()
		w.beginUpload(largeSample(8 << 20))
		for _, j := range w.gateway.jobs.List() {
			j.Cancel(errors.New("enough"))
		}
		if after := w.state(); after != before {
			w.Errorf("the worker and its calls are %v, want %v", after, before)
		}
	})
}

func TestLarge_aPauseInAnUploadHoldsUpNoOtherJobOfTheWorker(t *testing.T) {
	nearAndFar(t, func(cfg *pool.Config) { cfg.Concurrency = 2 }, func(w *largeWorld) {
		want := largeSample(8 << 20)
		c := w.beginUpload(want)
		w.echoes("/v1/actors/py/echo")
		_, err := io.WriteString(c, want[len(want)/2:])
		w.must(err)
		if status, got := w.answerOn(c); status != http.StatusOK || got != want {
			w.Errorf("got %d with %d bytes, want the %d that were sent", status, len(got), len(want))
		}
	})
}

func TestLarge_aRunSaysWhyItTakesLessThanACall(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{MaxBody: 1000})
	resp, body := w.do("POST", "/v1/actors/math/double", strings.Repeat("1", 1001), "Prefer: respond-async")
	if p := w.problem(resp, body); p.Status != http.StatusRequestEntityTooLarge || !strings.HasPrefix(p.Hint, runHint) {
		t.Errorf("got %s, want status 413 with the hint for runs", body)
	}
}

func TestLarge_L2_aClientThatDoesNotReadHoldsNoWorker(t *testing.T) {
	nearAndFar(t, nil, func(w *largeWorld) {
		const size = 24 << 20 // Sockets hold less.
		body := w.beginDownload("/v1/actors/py/make", size)
		w.state()
		if n, err := io.Copy(io.Discard, body); n != size || err != nil {
			w.Errorf("got %d bytes and %v, want %d", n, err, size)
		}
	})
}

func TestLarge_L3_aResultThatBreaksOffBreaksOffTheAnswer(t *testing.T) {
	nearAndFar(t, nil, func(w *largeWorld) {
		body := w.beginDownload("/v1/actors/py/half", 8<<20) // It begins, although the worker has sent only half.
		w.must(os.WriteFile(filepath.Join(w.dir, "go-on"), nil, 0o600))
		if n, err := io.Copy(io.Discard, body); err == nil {
			w.Errorf("got %d bytes and no error", n)
		}
		w.echoes("/v1/actors/py/echo")
	})
}

func TestLarge_workThatFailsAfterItsResultBreaksOffTheAnswer(t *testing.T) {
	nearAndFar(t, nil, func(w *largeWorld) {
		begun := make(chan struct{})
		_, err := w.node.Spawn(testkit.Soon(w), "late", cluster.Func[int, int]("fail").Serve(func(ctx context.Context, size int) (int, error) {
			v, filled := large.New(size), make(chan error, 1)
			go func() { filled <- v.Fill(ctx, bytes.NewReader(make([]byte, size)), large.Sender{}) }()
			_, err := w.carrier.Deliver(ctx, v)
			<-begun
			return 0, errors.Join(err, <-filled, errors.New("it has exceeded a limit"))
		}))
		w.must(err)
		resp, err := w.client.Do(w.request("POST", "/v1/actors/late/fail", fmt.Sprint(3<<20), "Accept: "+web.Bytes))
		close(begun)
		w.must(err)
		defer resp.Body.Close()
		if n, err := io.Copy(io.Discard, resp.Body); err == nil {
			w.Errorf("got %s with %d bytes and no error", resp.Status, n)
		}
	})
}
