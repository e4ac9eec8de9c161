package worker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// loopError wraps itself.
type loopError struct{}

func (*loopError) Error() string   { return "loop" }
func (e *loopError) Unwrap() error { return e }

func TestServe_keepsTheBeginningAndTheHintsOfALargeError(t *testing.T) {
	t.Parallel()
	var rows error
	for i := range 100_000 {
		rows = errors.Join(rows, fmt.Errorf("row %d", i))
	}
	long := errors.New("row 0" + strings.Repeat("x", MaxFrame))
	errs := []error{NoRetry(rows), NoRetry(long), Retry(long, time.Second), BadRequest(long), errors.Join(long, Snooze(time.Second)), new(loopError)}
	h := serveHere(t, Func("fail", func(_ context.Context, i int) (any, error) { return nil, errs[i] }))
	h.want(KindHello)
	for i, isKept := range []func(*Frame) bool{
		func(f *Frame) bool { return f.NoRetry },
		func(f *Frame) bool { return f.NoRetry },
		func(f *Frame) bool { return f.RetryMS == 1000 },
		func(f *Frame) bool { return f.Code == CodeBadRequest },
		func(f *Frame) bool { return f.Snooze },
	} {
		h.say(Frame{Kind: KindCall, Endpoint: "fail", Arg: json.RawMessage(fmt.Sprint(i))})
		if f := h.want(KindError); !isKept(f) || !strings.HasPrefix(f.Message, "row 0") {
			t.Errorf("error %d has lost its text or its hint: %.100s", i, f.Message)
		}
	}
	h.say(Frame{Kind: KindCall, Endpoint: "fail", Arg: json.RawMessage("5")})
	if f := h.want(KindError); !strings.Contains(f.Message, "has no end") {
		t.Errorf("an error that wraps itself says %q", f.Message)
	}
}
