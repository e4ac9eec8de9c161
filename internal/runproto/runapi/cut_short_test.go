package runapi

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/fault"
)

// A heldScript gives its answers in turn, but the last only when ctx is done.
type heldScript struct{ script }

func (s *heldScript) Try(ctx context.Context, r Request) Answer {
	if len(s.script) == 1 {
		<-ctx.Done()
	}
	return s.script.Try(ctx, r)
}

func TestDo_saysWhatAChangeMayHaveDoneWhenCanceled(t *testing.T) {
	t.Parallel()
	for op, want := range map[Op]string{
		Queue:          "may exist",
		Cancel:         "may have arrived",
		RunSchedule:    "may have been queued",
		PutSchedule:    "may have been changed",
		PauseSchedule:  "may have been changed",
		ResumeSchedule: "may have been changed",
		RemoveSchedule: "may have been changed",
	} {
		for _, cut := range []Answer{Outage(true, "no server answers"), Fail(Canceled, "no server answers")} {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				time.AfterFunc(time.Second, cancel)
				_, err := Do(ctx, &heldScript{script{cut}}, Request{Op: op})
				if text := fmt.Sprint(err); !fault.IsCancellation(err, context.Canceled) || !strings.Contains(text, want) || strings.Contains(text, "server") {
					t.Errorf("%s: got %v, want a cancel with %q", op, err, want)
				}
				_, err = Do(ctx, &heldScript{script{cut}}, Request{Op: op})
				if err != context.Canceled { // Programs compare it so.
					t.Errorf("%s with a ctx that is done: got %v, want only its cause", op, err)
				}
			})
		}
	}
}

func TestDo_blamesOnlyLateServersAtADeadline(t *testing.T) {
	t.Parallel()
	cut := Outage(true, "silent")
	for _, c := range []struct {
		timeout time.Duration
		answers script
		want    string
	}{
		{time.Millisecond, script{cut}, "ctx ended before the request did"},
		{time.Second, script{cut}, "silent; try again"},
		{2 * firstPause, script{Outage(false, "refused"), cut}, "refused; try again"},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithTimeout(t.Context(), c.timeout)
			defer stop()
			_, err := Do(ctx, &heldScript{c.answers}, Request{Op: Find})
			if !errors.Is(err, fault.ErrUnreachable) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("after %v: got %v, want ErrUnreachable with %q", c.timeout, err, c.want)
			}
		})
	}
}
