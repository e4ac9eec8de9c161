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
	for op, want := range map[Op][2]string{
		Queue:          {"nothing was queued", "may exist"},
		Cancel:         {"is not stored", "may have arrived"},
		RunSchedule:    {"nothing was queued", "may have been queued"},
		PutSchedule:    {"was not changed", "may have been changed"},
		PauseSchedule:  {"was not changed", "may have been changed"},
		ResumeSchedule: {"was not changed", "may have been changed"},
		RemoveSchedule: {"was not changed", "may have been changed"},
	} {
		for _, cut := range []Answer{Outage(true, "no server answers"), Fail(Canceled, "no server answers")} {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				time.AfterFunc(time.Second, cancel)
				for _, want := range []string{want[1], want[0]} { // The second request finds ctx done.
					_, err := Do(ctx, &heldScript{script{cut}}, Request{Op: op})
					if text := fmt.Sprint(err); !fault.IsCancellation(err, context.Canceled) || !strings.Contains(text, want) || strings.Contains(text, "server") {
						t.Errorf("%s: got %v, want a cancel with %q", op, err, want)
					}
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
