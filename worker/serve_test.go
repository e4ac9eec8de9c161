package worker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// A host is the node's end of a worker that runs in this process.
type host struct {
	*testing.T
	*Conn
	input io.Closer // Ends descriptor 3.
	ended chan error
}

func serveHere(t *testing.T, endpoints ...Endpoint) *host {
	jobs, jobsW := io.Pipe()
	results, resultsW := io.Pipe()
	h := &host{T: t, Conn: NewConn(results, jobsW), input: jobsW, ended: make(chan error, 1)}
	h.SetMaxBytes(1 << 20)
	go func() { h.ended <- ServeConn(NewConn(jobs, resultsW), 2, endpoints...) }()
	t.Cleanup(func() {
		_ = jobsW.Close()
		_ = results.Close()
	})
	return h
}

func (h *host) say(f Frame) {
	h.Helper()
	if err := h.Write(&f); err != nil {
		h.Fatal(err)
	}
}

func (h *host) want(kind Kind) *Frame {
	h.Helper()
	f, err := h.Read()
	if err != nil || f.Kind != kind {
		h.Fatalf("Read() = %+v, %v, want %s", f, err, kind)
	}
	return f
}

func TestServe_failsAJobThatReturnsAtItsDeadline(t *testing.T) {
	t.Parallel()
	h := serveHere(t, Func("quit", func(ctx context.Context, _ any) (any, error) {
		<-ctx.Done()
		return "half of the work", nil
	}))
	h.want(KindHello)
	h.say(Frame{Kind: KindCall, ID: 1, Endpoint: "quit", Arg: json.RawMessage("null"), DeadlineMS: 1})
	if f := h.want(KindError); f.Message != context.DeadlineExceeded.Error() {
		t.Errorf("error = %+v", f)
	}
}

func TestServe_jobsOneAfterTheOther(t *testing.T) {
	h := serveHere(t,
		Func("double", func(_ context.Context, n int) (int, error) { return 2 * n, nil }),
		Func("fail", func(context.Context, int) (int, error) { return 0, io.ErrNoProgress }),
		Func("panic", func(context.Context, int) (int, error) { panic("oh") }),
		Func("exit", func(context.Context, int) (int, error) { runtime.Goexit(); return 0, nil }),
		Func("nan", func(context.Context, int) (func(), error) { return nil, nil }),
		Stream("sum", func(ctx context.Context, job *Job, _ any) (sum int, err error) {
			for v := range job.Messages(ctx) {
				var n int
				if err := json.Unmarshal(v, &n); err != nil {
					return 0, err
				}
				sum += n
				if err := job.Send(sum); err != nil {
					return 0, err
				}
			}
			return sum, nil
		}))
	if f := h.want(KindHello); f.Version != Version || len(f.Endpoints) != 6 || f.Endpoints[0] != (Declared{"double", false}) || !f.Endpoints[5].Streams {
		t.Errorf("hello = %+v", f)
	}
	h.say(Frame{Kind: KindCall, ID: 1, Endpoint: "double", Arg: json.RawMessage("21")})
	if f := h.want(KindResult); string(f.Value) != "42" || f.ID != 1 {
		t.Errorf("result = %+v, want 42", f)
	}
	for id, c := range []struct{ endpoint, arg, typ, text string }{
		{"fail", "1", "*errors.errorString", "multiple Read calls"},
		{"panic", "1", "panic", "oh"},
		{"nan", "1", "*json.UnsupportedTypeError", "func()"},
		{"double", `"x"`, "*json.UnmarshalTypeError", `argument of "double"`},
		{"nope", "1", "*errors.errorString", `no endpoint "nope"`},
		{"exit", "1", "panic", "exited its goroutine"},
	} {
		h.say(Frame{Kind: KindCall, ID: uint64(id), Endpoint: c.endpoint, Arg: json.RawMessage(c.arg)})
		if f := h.want(KindError); f.Type != c.typ || !strings.Contains(f.Message, c.text) {
			t.Errorf("%s: error = %+v, want type %s and %q", c.endpoint, f, c.typ, c.text)
		}
	}
	h.say(Frame{Kind: KindCall, ID: 9, Endpoint: "sum", Arg: json.RawMessage("null")})
	h.say(Frame{Kind: KindMessage, ID: 9, Value: json.RawMessage("3")})
	h.say(Frame{Kind: KindMessage, ID: 8, Value: json.RawMessage("100")}) // Of an old job.
	h.say(Frame{Kind: KindMessage, ID: 9, Value: json.RawMessage("4")})
	h.say(Frame{Kind: KindPing})
	for range 3 { // In any order.
		if f, err := h.Read(); err != nil || f.Kind != KindMessage && f.Kind != KindPong {
			t.Fatalf("Read() = %+v, %v", f, err)
		}
	}
	h.say(Frame{Kind: KindMessage, ID: 9, End: true})
	if f := h.want(KindResult); string(f.Value) != "7" {
		t.Errorf("result = %s, want 7", f.Value)
	}
	_ = h.input.Close()
	if err := <-h.ended; err != nil {
		t.Errorf("serve = %v, want nil when the node is done with it", err)
	}
}

func TestServe_aCancelSaysWhoAndWhy(t *testing.T) {
	causes := make(chan error, 1)
	h := serveHere(t, Func("wait", func(ctx context.Context, _ any) (int, error) {
		<-ctx.Done()
		causes <- context.Cause(ctx)
		return 3, nil
	}))
	h.want(KindHello)
	h.say(Frame{Kind: KindCall, ID: 1, Endpoint: "wait", Arg: json.RawMessage("null")})
	h.say(Frame{Kind: KindCancel, ID: 1, Canceller: "ann@n1", Reason: "too expensive"})
	h.want(KindCanceled)
	var c *Canceled
	if err := <-causes; !errors.As(err, &c) || c.Canceller != "ann@n1" || c.Reason != "too expensive" || !errors.Is(err, context.Canceled) {
		t.Errorf("cause = %v, want ann@n1 and too expensive", err)
	}
	h.say(Frame{Kind: KindCall, ID: 2, Endpoint: "wait", Arg: json.RawMessage("null"), DeadlineMS: 1})
	h.want(KindError)
	if err := <-causes; !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("cause = %v, want a deadline", err)
	}
	h.say(Frame{Kind: KindCall, ID: 3, Endpoint: "wait", Arg: json.RawMessage("null")})
	_ = h.input.Close()
	select {
	case err := <-causes:
		if !errors.Is(err, ErrNodeGone) {
			t.Errorf("cause = %v, want ErrNodeGone", err)
		}
	case <-time.After(testkit.Timeout):
		t.Error("the job was not told that the node is gone")
	}
	h.want(KindResult)
	if err := <-h.ended; err != nil {
		t.Errorf("serve = %v, want nil", err)
	}
}

func TestServe_bytesAreRawOnlyIfBothSidesWantThem(t *testing.T) {
	h := serveHere(t,
		Func("bytes", func(_ context.Context, b []byte) ([]byte, error) { return b, nil }),
		Func("text", func(_ context.Context, s string) (string, error) { return s, nil }))
	h.want(KindHello)
	for _, c := range []struct {
		call         Frame
		bytes, value string
	}{
		{Frame{Endpoint: "bytes", Bytes: []byte("abc"), MaxBytes: 9}, "abc", ""},
		{Frame{Endpoint: "bytes", Arg: json.RawMessage(`"YWJj"`)}, "", `"YWJj"`},
		{Frame{Endpoint: "text", Bytes: []byte("abc"), MaxBytes: 9}, "", `"YWJj"`},
	} {
		c.call.Kind = KindCall
		h.say(c.call)
		if f := h.want(KindResult); string(f.Bytes) != c.bytes || string(f.Value) != c.value {
			t.Errorf("result of %+v = %+v", c.call, f)
		}
	}
	h.say(Frame{Kind: KindCall, Endpoint: "bytes", Bytes: []byte("abc"), MaxBytes: 2})
	if f := h.want(KindError); !strings.Contains(f.Message, "3 raw bytes, more than 2") {
		t.Errorf("error = %+v, want the limit", f)
	}
}

func TestServe_badRequestAndRetire(t *testing.T) {
	h := serveHere(t, Func("pick", func(ctx context.Context, n int) (any, error) {
		if n < 0 {
			return nil, fmt.Errorf("n: %w", BadRequest(io.ErrNoProgress))
		}
		Retire(ctx, "the device is lost")
		return nil, io.ErrNoProgress
	}))
	h.want(KindHello)
	for _, arg := range []string{`-1`, `"x"`} {
		h.say(Frame{Kind: KindCall, Endpoint: "pick", Arg: json.RawMessage(arg)})
		if f := h.want(KindError); f.Code != CodeBadRequest || strings.Contains(f.Type, "badRequest") {
			t.Errorf("error for %s = %+v, want a bad request with the type of its cause", arg, f)
		}
	}
	h.say(Frame{Kind: KindCall, Endpoint: "pick", Arg: json.RawMessage("1")})
	if retire, failed := h.want(KindRetire), h.want(KindError); retire.Reason != "the device is lost" || failed.Code != "" {
		t.Errorf("got %+v and %+v", retire, failed)
	}
}

func TestServe_aJobWithoutCreditStallsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := serveHere(t,
			Stream("flood", func(_ context.Context, job *Job, _ any) (any, error) {
				for {
					if err := job.Send("more"); err != nil {
						return nil, err
					}
				}
			}),
			Stream("read", func(ctx context.Context, job *Job, _ any) (n int, err error) {
				for range job.Messages(ctx) {
					n++
				}
				return n, nil
			}))
		h.want(KindHello)
		h.say(Frame{Kind: KindCall, ID: 1, Endpoint: "flood", Arg: json.RawMessage("null"), Window: 1})
		_, cost, _ := h.ReadSized()
		synctest.Wait() // Another message would now be the next frame.

		h.say(Frame{Kind: KindCall, ID: 2, Endpoint: "read", Arg: json.RawMessage("null"), Window: 10})
		size, _ := h.WriteSized(&Frame{Kind: KindMessage, ID: 2, Bytes: []byte("abc")})
		if f := h.want(KindCredit); f.ID != 2 || f.Credit != size {
			t.Errorf("credit = %+v, want %d for job 2", f, size)
		}
		h.say(Frame{Kind: KindMessage, ID: 2, End: true})
		h.want(KindResult)

		h.say(Frame{Kind: KindCredit, ID: 1, Credit: cost})
		h.want(KindMessage)
		h.say(Frame{Kind: KindCancel, ID: 1})
		h.want(KindCanceled)
	})
}

func TestServe_reportsAMismatchOnlyBeforeTheHandler(t *testing.T) {
	t.Parallel()
	h := serveHere(t, Func("scan", func(context.Context, struct{ Page int }) (any, error) { return nil, BadRequest(io.EOF) }))
	h.want(KindHello)
	for i, c := range []struct {
		arg            string
		isStrict, want bool
	}{{`{"Page":1}`, true, false}, {`{"Page":"one"}`, false, true}, {`{"DPI":1}`, true, true}, {`{"DPI":1}`, false, true}, {`{"DPI":0,"Wait":"PT0S"}`, false, false}, {`{"DPI":0}`, true, false}} {
		h.say(Frame{Kind: KindCall, ID: uint64(i + 1), Endpoint: "scan", Arg: json.RawMessage(c.arg), Attempt: 1, Strict: c.isStrict})
		if f := h.want(KindError); f.Mismatch != c.want || f.Code != CodeBadRequest {
			t.Errorf("%+v: got %+v", c, f)
		}
	}
}
