//go:build unix

package worker

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// A helper is the node's end of a program in testdata.
type helper struct {
	host
	python     bool
	concurrent bool
	pid        int
	out        *os.File // Our end of its descriptor 4.
	lastID     uint64
}

// TestHelpers runs its tests one after the other in the same worker, because an interpreter is slow
// to start. The variables PYTHON and NODEJS select other versions of the interpreters.
func TestHelpers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		python      bool
		concurrency int
	}{"python": {true, 1}, "python with threads": {true, 4}, "nodejs": {false, 4}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := startHelper(t, c.python, c.concurrency)
			run := func(name string, test func()) {
				passed := t.Run(name, func(t *testing.T) {
					h.T = t
					test()
				})
				if !passed {
					t.FailNow() // The worker may still have a job.
				}
			}
			run("values", h.testValues)
			run("bytes up to the limit", h.testLargeBytes)
			run("an undecodable value fails only its job", h.testUndecodable)
			run("flow control", h.testFlow)
			run("a cancel reaches code that computes", h.testBusyCancel)
			if h.python {
				run("a forked child can send, and does not answer the job", h.testFork)
				run("other ways to read and send", h.testStyles)
			}
			run("clean only if nothing is left", h.testClean)
		})
	}
}

func startHelper(t *testing.T, python bool, concurrency int, args ...string) *helper {
	name, program := cmp.Or(os.Getenv("NODEJS"), "nodejs"), "testdata/program.cjs"
	if python {
		name, program = cmp.Or(os.Getenv("PYTHON"), "python3"), "testdata/program.py"
	}
	return startProgram(t, python, concurrency, name, append([]string{program}, args...)...)
}

func startProgram(t *testing.T, python bool, concurrency int, name string, args ...string) *helper {
	if _, err := exec.LookPath(name); err != nil {
		t.Skipf("needs %s", name)
	}
	modules := "."
	if name == "python3" { // Another interpreter may not read its bytecode.
		modules = t.TempDir()
		testkit.WritePythonModule(t, filepath.Join(modules, "worker.py"), Python)
	}
	jobs, in, err := os.Pipe()
	out, results, err2 := os.Pipe()
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(name, args...)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+modules, "PYTHONDONTWRITEBYTECODE=1",
		Env+"=1", EnvSlot+"=2", EnvConcurrency+"="+strconv.Itoa(concurrency))
	cmd.ExtraFiles, cmd.Stderr = []*os.File{jobs, results}, t.Output()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := errors.Join(cmd.Start(), jobs.Close(), results.Close()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
		_ = in.Close()
		_ = out.Close()
	})
	_ = out.SetReadDeadline(time.Now().Add(testkit.Timeout))
	h := &helper{host: host{T: t, Conn: NewConn(out, in), input: in}, python: python, concurrent: concurrency > 1, out: out}
	h.pid = cmd.Process.Pid
	h.SetMaxBytes(maxBytes)
	features := []Feature{FeatureClean, FeatureConcurrent, FeatureFlow, FeatureBinary, FeaturePing, FeatureTags, FeatureOwners}
	if python {
		features = slices.Insert(features, slices.Index(features, FeaturePing), FeatureParts)
		features = append(features, FeatureFloats)
	}
	if !python {
		features = append(features, FeatureNumbers)
	}
	features = append(features, FeatureRepeats)
	if python && concurrency == 1 {
		features = append(features, FeatureSignal)
	}
	if concurrency > 1 {
		features = append(features, FeatureSettle)
	}
	if f := h.want(KindHello); !slices.Equal(f.Features, features) {
		t.Fatalf("hello = %+v, want the features %v", f, features)
	}
	return h
}

const maxBytes = MaxFrame + 1<<20

// call starts a job as today's node does, and returns its id. arg is bytes, or JSON as a string.
func (h *helper) call(endpoint string, arg any) uint64 {
	h.Helper()
	h.lastID++
	f := Frame{Kind: KindCall, ID: h.lastID, Endpoint: endpoint, Window: 100, MaxBytes: maxBytes}
	if text, ok := arg.(string); ok {
		f.Arg = json.RawMessage(text)
	} else {
		f.Bytes = arg.([]byte)
	}
	h.say(f)
	return f.ID
}

// wantResult runs a job, which must leave nothing behind and have the result want, as JSON.
func (h *helper) wantResult(endpoint string, arg any, want string) {
	h.Helper()
	h.call(endpoint, arg)
	if f := h.want(KindResult); string(f.Value) != want || !f.Clean {
		h.Errorf("%s = %.200s, clean: %v; want %.200s", endpoint, f.Value, f.Clean, want)
	}
}

// cancel cancels a job and returns its last frame.
func (h *helper) cancel(id uint64, grace time.Duration) *Frame {
	h.Helper()
	h.say(Frame{Kind: KindCancel, ID: id, Canceller: "ann", Reason: "enough", GraceMS: grace.Milliseconds()})
	for {
		f, err := h.Read()
		if err != nil || f.ID != id || f.Kind != KindMessage && f.Kind != KindCanceled {
			h.Fatalf("Read() = %+v, %v, want that job %d is canceled", f, err, id)
		}
		if f.Kind == KindCanceled {
			return f
		}
	}
}

// variants returns the name of an endpoint and, for Python, the names of its other forms.
func (h *helper) variants(name string, python ...string) []string {
	if !h.python {
		return []string{name}
	}
	return append(python, name)
}

func (h *helper) testValues() {
	const numbers = `[9007199254740993,-18446744073709551617,0.12345678901234566,"\" ,9007199254740993",{"a":9007199254740991}]`
	h.wantResult("echo", numbers, numbers)
	h.wantResult("nested", "null", `{"bytes":"YWJj"}`)
	h.wantResult("echo", []byte("abc"), `"YWJj"`) // Released programs expect base64.
	for _, tail := range []string{"", `\n`, `\"`} {
		long := `"` + strings.Repeat("x", 4*large) + tail + `"`
		h.wantResult("echo", long, long)
	}
	for arg, want := range map[string]string{"": "", "ab\xff": "\xffba"} {
		h.call("reverse", []byte(arg))
		if f := h.want(KindResult); f.Bytes == nil || string(f.Bytes) != want {
			h.Errorf("reverse(%q) = %+v, want raw bytes", arg, f)
		}
	}
	h.say(Frame{Kind: KindCall, ID: 99, Endpoint: "reverse", Arg: json.RawMessage(`"YWJj"`)}) // As a released node does.
	if f := h.want(KindResult); string(f.Value) != `"Y2Jh"` {
		h.Errorf("reverse without max_bytes = %+v, want base64", f)
	}
	if h.python {
		h.wantResult("vectors", "null", "[[0.5,2.0],3,true]")
	} else {
		h.wantResult("types", numbers, `["bigint","bigint","number","string","object"]`)
		h.wantResult("echo", "1e16", "10000000000000000E0") // Without the mark, it would come back as a BigInt.
		h.wantResult("echo", `{"a":[-9007199254740992E0,1e21]}`, `{"a":[-9007199254740992E0,1e+21]}`)
		h.wantResult("ownSignal", "null", "true")
	}

	h.call("refuse", "null")
	if f := h.want(KindError); f.Code != CodeBadRequest || f.Message != "no such model" || f.Type != "BadRequest" {
		h.Errorf("refuse = %+v, want a bad request", f)
	}
	h.call("retire", "null")
	if retire, result := h.want(KindRetire), h.want(KindResult); retire.Reason != "the device is lost" || string(result.Value) != "2" {
		h.Errorf("retire sends %+v and %+v, want the reason and the slot", retire, result)
	}
}

func (h *helper) testLargeBytes() {
	if testing.Short() || h.python && h.concurrent {
		h.Skip("moves 17 MiB several times, so it runs only once for each language in a full run")
	}
	data := bytes.Repeat([]byte{0xfb}, maxBytes)
	h.wantResult("echo", data, `"`+base64.StdEncoding.EncodeToString(data)+`"`)
	h.call("reverse", data)
	if f := h.want(KindResult); !bytes.Equal(f.Bytes, data) {
		h.Errorf("reverse returns %d bytes, want the same %d", len(f.Bytes), len(data))
	}
	h.say(Frame{Kind: KindCall, ID: 99, Endpoint: "reverse", Arg: json.RawMessage(`"YWJj"`), MaxBytes: 2})
	if f := h.want(KindError); !strings.Contains(f.Message, "3 bytes long, more than 2") {
		h.Errorf("error = %+v, want the limit", f)
	}
}

func TestPython_joinsTheArgumentsThatComeInParts(t *testing.T) {
	t.Parallel()
	h := startHelper(t, true, 4)
	part := func(id uint64, endpoint, data string) {
		h.say(Frame{Kind: KindPart, ID: id, Endpoint: endpoint, ArgSize: 4, Bytes: []byte(data)})
	}
	part(1, "reverse", "ab")
	part(2, "echo", "w")
	part(3, "reverse", "lo")
	h.say(Frame{Kind: KindPart, ID: 3, ArgSize: 4, End: true})
	part(2, "echo", "xyz")
	part(1, "reverse", "cd")
	h.say(Frame{Kind: KindCall, ID: 1, Endpoint: "reverse", ArgSize: 4, MaxBytes: maxBytes})
	if f := h.want(KindResult); f.ID != 1 || string(f.Bytes) != "dcba" {
		t.Errorf("reverse = %+v, want dcba", f)
	}
	h.say(Frame{Kind: KindCall, ID: 2, Endpoint: "echo", ArgSize: 4, MaxBytes: maxBytes})
	if f := h.want(KindResult); f.ID != 2 || string(f.Value) != `"d3h5eg=="` {
		t.Errorf("echo = %+v, want wxyz in base64", f)
	}
}

func TestNodeJS_getsBuffersIfItAsks(t *testing.T) {
	t.Parallel()
	h := startHelper(t, false, 1, "binary")
	h.call("echo", []byte("abc"))
	if f := h.want(KindResult); string(f.Bytes) != "abc" {
		t.Errorf("echo = %+v, want raw bytes", f)
	}
	for _, n := range []int{1, 2} { // The lengths of their frames differ by one byte, so one at most is aligned.
		h.wantResult("floats", make([]byte, 8*n), strconv.Itoa(n))
	}
}

func (h *helper) testUndecodable() {
	// Which of the two values a helper cannot decode depends on its language and version.
	digits, levels := strings.Repeat("7", 5000), strings.Repeat("[", 9000)+"9007199254740993"+strings.Repeat("]", 9000)
	for _, odd := range []string{digits, levels} {
		h.call("echo", odd)
		f, err := h.Read()
		if err != nil || f.Code != CodeBadRequest && string(f.Value) != odd {
			h.Fatalf("echo = %.300v, %v, want a bad request or the value", f, err)
		}
		if f.Kind == KindError {
			id := h.call("relay", "null")
			h.say(Frame{Kind: KindMessage, ID: id, Value: json.RawMessage(odd)})
			h.want(KindCredit)
			if f := h.want(KindError); f.Code != CodeBadRequest {
				h.Errorf("relay = %+v, want a bad request", f)
			}
		}
		h.wantResult("echo", "1", "1")
	}
}

func (h *helper) testFlow() {
	for _, endpoint := range h.variants("count", "count_async", "count_unawaited") {
		id := h.call(endpoint, "20")
		credit := 100
		for i := range 20 {
			if credit <= 0 { // The job must wait now, and only this job.
				if h.concurrent {
					h.wantResult("echo", "1", "1")
				}
				h.say(Frame{Kind: KindPing})
				h.want(KindPong)
				h.say(Frame{Kind: KindCredit, ID: id, Credit: 100 - credit})
				credit = 100
			}
			f, size, err := h.ReadSized()
			credit -= size
			if err != nil || string(f.Value) != strconv.Itoa(i) {
				h.Fatalf("%s: Read() = %+v, %v, want message %d", endpoint, f, err, i)
			}
		}
		h.say(Frame{Kind: KindCredit, ID: id, Credit: 100})
		h.want(KindResult)

		id = h.call(endpoint, "100")
		h.want(KindMessage)
		if f := h.cancel(id, time.Minute); !f.Clean {
			h.Errorf("%s is not clean after it has waited for credit", endpoint)
		}
	}

	message := Frame{Kind: KindMessage, Bytes: bytes.Repeat([]byte("a"), 50)}
	for _, endpoint := range h.variants("relay", "relay_async") {
		message.ID = h.call(endpoint, "null")
		size, _ := h.WriteSized(&message)
		if f := h.want(KindCredit); f.Credit != size {
			h.Errorf("%s returns %d bytes of credit, want %d", endpoint, f.Credit, size)
		}
		h.want(KindMessage)
		h.cancel(message.ID, 0)
	}
	message.ID = h.call("hoard", "null") // It does not read, so it must return no credit.
	h.say(message)
	h.cancel(message.ID, 0)
}

// Released nodes have no flow control, so the worker has to stop reading.
func TestPython_boundsItsInboxWithoutFlowControl(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for a write to time out")
	}
	t.Parallel()
	h := startHelper(t, true, 1)
	h.say(Frame{Kind: KindCall, ID: 1, Endpoint: "hoard"})
	message := &Frame{Kind: KindMessage, ID: 1, Value: json.RawMessage(`"` + strings.Repeat("x", 1<<20) + `"`)}
	for range 32 {
		_ = h.input.(*os.File).SetWriteDeadline(time.Now().Add(500 * time.Millisecond))
		if errors.Is(h.Write(message), os.ErrDeadlineExceeded) {
			return
		}
	}
	t.Error("the worker has taken 32 MiB that its handler does not read")
}

func (h *helper) testBusyCancel() {
	cleaned := filepath.Join(h.TempDir(), "cleaned")
	h.say(Frame{Kind: KindCall, ID: 99, Endpoint: "compute", Arg: json.RawMessage(strconv.Quote(cleaned))})
	h.want(KindMessage)
	f := h.cancel(99, time.Minute)
	if _, err := os.Stat(cleaned); err != nil || !f.Clean {
		h.Errorf("finally has not run, or the job is not clean: %v, %+v", err, f)
	}
	if h.python {
		id := h.call("spin", "null")
		h.want(KindMessage)
		if f := h.cancel(id, time.Minute); !f.Clean || !strings.Contains(f.Trace, "canceled by ann: enough") {
			h.Errorf("spin ends with %+v, want who has canceled it", f)
		}
		id = h.call("slow_start", "null")
		h.want(KindMessage)
		if f := h.cancel(id, time.Minute); strings.Contains(f.Trace, "_started.wait") {
			h.Errorf("the cancel has interrupted Thread.start:\n%s", f.Trace)
		}
		for _, function := range []string{`"run"`, `"check_call"`} { // They block in C until their child has ended.
			id := h.call("run_child", function)
			pid, _ := strconv.Atoi(string(h.want(KindMessage).Value))
			h.cancel(id, time.Minute)
			if !errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) {
				h.Errorf("the child of subprocess.%s outlives the cancel", function)
			}
		}
	}
}

func (h *helper) testFork() {
	for how, status := range map[string]string{`"exit"`: "7", `"return"`: "0"} {
		h.call("forks", how)
		for range 3 {
			h.want(KindMessage)
		}
		if f := h.want(KindResult); string(f.Value) != status {
			h.Errorf("forks(%s) = %s, want the child's exit status %s", how, f.Value, status)
		}
	}
}

func (h *helper) testStyles() {
	id := h.call("poll", "null")
	empty := h.want(KindMessage)
	h.say(Frame{Kind: KindMessage, ID: id, Value: json.RawMessage("5")})
	h.say(Frame{Kind: KindMessage, ID: id, End: true})
	if f := h.want(KindMessage); string(empty.Value) != "true" || string(f.Value) != "[5,true]" {
		h.Errorf("job.inbox gives %s and %s, want a timeout, the message and the end", empty.Value, f.Value)
	}
	h.want(KindResult)

	h.call("own_loop", "null")
	h.want(KindMessage)
	h.want(KindResult)
}

// If a launcher closes descriptors 3 and 4, the first files that the program opens get these numbers.
func TestPython_writesNoFrameToAFileOfTheProgram(t *testing.T) {
	t.Parallel()
	python, path := cmp.Or(os.Getenv("PYTHON"), "python3"), filepath.Join(t.TempDir(), "log")
	if _, err := exec.LookPath(python); err != nil {
		t.Skipf("needs %s", python)
	}
	const program = "import sys, worker; files = [open(sys.argv[1], 'a+') for _ in range(2)]; worker.serve()"
	cmd := exec.Command(python, "-B", "-c", program, path)
	cmd.Env = append(os.Environ(), "PYTHONPATH=.", Env+"=1")
	out, _ := cmd.CombinedOutput()
	if data, err := os.ReadFile(path); err != nil || len(data) > 0 || !bytes.Contains(out, []byte("descriptors 3 and 4")) {
		t.Errorf("the file holds %q, %v, and the program prints %q; want only a hint at the launcher", data, err, out)
	}
}

func (h *helper) testClean() {
	kinds := []string{"thread", "task", "interval", "executor", "earlier thread"}
	if h.python {
		kinds = []string{"thread", "raw thread", "task", "to_thread", "executor", "thread of an executor", "process executor", "process pool"}
	}
	leave := func(kind string, seconds float64) (id uint64, pid int) {
		id = h.call("leave", fmt.Sprintf(`{"kind":%q,"seconds":%v}`, kind, seconds))
		pid, _ = strconv.Atoi(string(h.want(KindMessage).Value))
		return id, pid
	}
	for _, kind := range kinds {
		if id, _ := leave(kind, 0.02); !h.cancel(id, time.Minute).Clean {
			h.Errorf("not clean after a short %s", kind)
		}
	}
	for _, kind := range kinds {
		if id, _ := leave(kind, 1000); h.cancel(id, 20*time.Millisecond).Clean {
			h.Errorf("clean while a %s runs", kind)
		}
		if id, _ := leave("nothing", 0); !h.cancel(id, time.Minute).Clean {
			h.Errorf("not clean because of the %s of an earlier job", kind)
		}
	}
	if !h.concurrent {
		return
	}
	id, own := leave("process", 1000)
	leave("thread", 1000)
	_, other := leave("process", 1000)
	f := h.cancel(id, 0)
	if !slices.Contains(f.Others, other) || slices.Contains(f.Others, own) || h.python && !f.Clean {
		h.Errorf("got %+v, want process %d among others, not %d, and no blame for another job's thread", f, other, own)
	}
}

func TestPython_aJoinThatIsInterruptedHidesNoThread(t *testing.T) {
	t.Parallel()
	h := startHelper(t, true, 1)
	id := h.call("join", "null")
	h.want(KindMessage)
	if h.cancel(id, 200*time.Millisecond).Clean {
		t.Error("clean while a thread runs")
	}
}

func TestPython_hasOneLoopAndAnswersPingsOnIt(t *testing.T) {
	t.Parallel()
	h := startHelper(t, true, 1)
	for range 2 { // A task of setup answers these.
		h.wantResult("ask", "null", `"ok"`)
		h.wantResult("echo", "1", "1")
	}
	fifo := filepath.Join(t.TempDir(), "fifo")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	h.wantResult("freeze", strconv.Quote(fifo), "null")
	writer, err := os.OpenFile(fifo, os.O_WRONLY, 0) // When it returns, the loop is blocked.
	if err != nil {
		t.Fatal(err)
	}
	h.say(Frame{Kind: KindPing})
	_ = h.out.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
	if f, err := h.Read(); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("Read() = %+v, %v, want no pong while the loop is blocked", f, err)
	}
	_ = h.out.SetReadDeadline(time.Now().Add(testkit.Timeout))
	if err := writer.Close(); err != nil {
		t.Fatal(err)
	}
	h.want(KindPong)
}
