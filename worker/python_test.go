//go:build unix

package worker

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// Without async handlers, two threads take turns at reading frames.
func TestPython_withoutAnEventLoop(t *testing.T) {
	t.Parallel()
	h := startHelper(t, true, 1, "plain")
	h.testValues()
	h.testUndecodable()
	h.testBusyCancel()
	h.testFork()
	h.testStyles()
	h.testFramesInPieces()

	h.say(Frame{Kind: KindPing})
	h.want(KindPong)
	id := h.call("work", `["sleep",1000]`)
	h.say(Frame{Kind: KindPing})
	h.want(KindPong)
	h.cancel(id, time.Minute)

	h.testSignal()
	if err := h.input.Close(); err != nil {
		t.Fatal(err)
	}
	if f, err := h.Read(); !errors.Is(err, io.EOF) {
		t.Errorf("Read() = %+v, %v, want that the worker ends with its input", f, err)
	}
}

// testFramesInPieces sends a call and its messages in one write, and in writes that cut them at many positions.
func (h *helper) testFramesInPieces() {
	var all bytes.Buffer
	conn := NewConn(nil, &all)
	conn.SetMaxBytes(maxBytes)
	long := strconv.Quote(strings.Repeat("x", 20<<10))
	for _, f := range []Frame{
		{Kind: KindCall, Endpoint: "relay"},
		{Kind: KindMessage, Bytes: []byte("abc")},
		{Kind: KindMessage, Value: json.RawMessage(long)},
		{Kind: KindMessage, End: true},
	} {
		f.ID = 99
		if err := conn.Write(&f); err != nil {
			h.Fatal(err)
		}
	}
	for _, size := range []int{all.Len(), 1000, 3} {
		for rest := bytes.NewBuffer(all.Bytes()); rest.Len() > 0; {
			if _, err := h.input.(io.Writer).Write(rest.Next(size)); err != nil {
				h.Fatal(err)
			}
		}
		if first, second := h.want(KindMessage), h.want(KindMessage); string(first.Value) != `"YWJj"` || string(second.Value) != long {
			h.Errorf("in pieces of %d bytes, relay sends %.20s and %.20s", size, first.Value, second.Value)
		}
		h.want(KindResult)
	}
}

// testSignal cancels a handler that keeps the GIL, so that only the signal lets the worker read the frame.
func (h *helper) testSignal() {
	fifo := filepath.Join(h.TempDir(), "fifo")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		h.Fatal(err)
	}
	id := h.call("await_cancel", strconv.Quote(fifo))
	if _, err := os.ReadFile(fifo); err != nil { // When it returns, the handler computes.
		h.Fatal(err)
	}
	answered := make(chan struct{})
	defer close(answered)
	go func() { // On a busy machine, one signal may not leave the worker enough time.
		for {
			_ = syscall.Kill(h.pid, syscall.SIGURG)
			select {
			case <-answered:
				return
			case <-time.After(20 * time.Millisecond):
			}
		}
	}()
	h.cancel(id, time.Minute)
}

// The signal interrupts calls in C. The handler must not go on from there while the cancel frame is on its way.
func TestPython_waitsForTheCancelAfterItsSignal(t *testing.T) {
	t.Parallel()
	h := startHelper(t, true, 1)
	h.call("sleep_in_c_async", "null")
	h.want(KindMessage)
	for range 50 {
		_ = syscall.Kill(h.pid, syscall.SIGURG)
		<-time.After(time.Millisecond)
	}
	if f := h.want(KindMessage); string(f.Value) != "0" {
		t.Error("the signal has interrupted an async handler, which gets its cancel only where it awaits")
	}
	h.want(KindResult)

	id := h.call("sleep_in_c", "null")
	h.want(KindMessage)
	for range 3 {
		_ = syscall.Kill(h.pid, syscall.SIGURG)
		_ = h.out.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
		if f, err := h.Read(); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("Read() = %+v, %v, want that the handler does not go on", f, err)
		}
	}
	_ = h.out.SetReadDeadline(time.Now().Add(testkit.Timeout))
	h.cancel(id, time.Minute)
}

func TestPython_survivesSignalsWithoutACancel(t *testing.T) {
	t.Parallel()
	startHelper(t, true, 1, "plain").wantResult("ignore_signals", "null", "null")
}

func TestPython_cancelsAtRandomMoments(t *testing.T) {
	t.Parallel()
	cancelAtRandomMoments(t, 200)
}

func TestLongPython_cancelsAtRandomMoments(t *testing.T) {
	t.Parallel()
	cancelAtRandomMoments(t, 500*testkit.Long(t))
}

// cancelAtRandomMoments cancels that many jobs. A cancel may come at any moment, with the node's signal or without. It
// must not get lost, cut a frame, or reach the next job.
func cancelAtRandomMoments(t *testing.T, jobs int) {
	h := startHelper(t, true, 1, "plain")
	for range jobs {
		_ = h.out.SetReadDeadline(time.Now().Add(testkit.Timeout))
		kind, endpoint := []string{"compute", "sleep", "small", "large"}[rand.N(4)], "work"
		if kind == "small" || kind == "large" {
			endpoint = "work_streaming"
		}
		seconds := []float64{0, rand.Float64() / 1000, 1000}[rand.N(3)]
		h.lastID++
		id := h.lastID
		arg := fmt.Appendf(nil, "[%q,%v]", kind, seconds)
		h.say(Frame{Kind: KindCall, ID: id, Endpoint: endpoint, Arg: arg, Window: []int{100, 1 << 20}[rand.N(2)], MaxBytes: maxBytes})
		for start, delay := time.Now(), rand.N(time.Microsecond<<rand.N(11)); time.Since(start) < delay; { // A sleep is too coarse.
		}
		if rand.N(4) > 0 {
			_ = syscall.Kill(h.pid, syscall.SIGURG)
		}
		h.say(Frame{Kind: KindCancel, ID: id, GraceMS: time.Minute.Milliseconds()})
		f, err := h.Read()
		for err == nil && f.Kind == KindMessage && f.ID == id && bytes.Count(f.Bytes, []byte("x")) == len(f.Bytes) {
			f, err = h.Read()
		}
		if err != nil || f.ID != id || !f.Clean || f.Kind != KindCanceled && (f.Kind != KindResult || seconds > 1) {
			t.Fatalf("job %d with %s ends with %.300v, %v", id, arg, f, err)
		}
		if rand.N(2) == 0 {
			h.wantResult("work", `["compute",0.0002]`, strconv.FormatUint(id+1, 10))
		}
	}
}

func TestPython_callsTeardownOnceOnItsLoop(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "teardown")
	h := startHelper(t, true, 1, path)
	h.wantResult("is_current", "null", "true")
	for arg, code := range map[string]string{"true": CodeBadRequest, "false": ""} {
		h.call("describe", arg)
		if f := h.want(KindError); f.Type != "Own" || f.Message != "its own" || f.Trace != "" || f.Code != code {
			t.Errorf("describe(%s) = %+v, want the error's own members", arg, f)
		}
	}
	h.call("leave", `{"kind":"nothing","seconds":0}`)
	h.want(KindMessage)
	if err := h.input.Close(); err != nil {
		t.Fatal(err)
	}
	h.want(KindCanceled)
	if f, err := h.Read(); !errors.Is(err, io.EOF) {
		t.Fatalf("Read() = %+v, %v, want that the worker ends", f, err)
	}
	if data, err := os.ReadFile(path); string(data) != "ok" {
		t.Errorf("teardown has written %q, %v, want ok", data, err)
	}
}

func TestPython_canBeImportedWithoutANode(t *testing.T) {
	t.Parallel()
	python, dir := cmp.Or(os.Getenv("PYTHON"), "python3"), t.TempDir()
	if _, err := exec.LookPath(python); err != nil {
		t.Skipf("needs %s", python)
	}
	if err := os.WriteFile(filepath.Join(dir, "images.py"), []byte("import worker\ndef main(): worker.serve()\nmain()"), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(python, "-B", "-c", "import images; print('imported', flush=True); images.main()")
	cmd.Env = append(os.Environ(), "PYTHONPATH=.:"+dir)
	if out, err := cmd.CombinedOutput(); err == nil || !bytes.HasPrefix(out, []byte("imported\nnot started by a node")) {
		t.Errorf("the program prints %q and ends with %v, want that only the main program exits", out, err)
	}
}
