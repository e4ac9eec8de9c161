package runapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/fault"
)

// A script is a backend that gives its answers in turn, and repeats the last.
type script []Answer

func (s *script) Try(context.Context, Request) Answer {
	a := (*s)[0]
	if len(*s) > 1 {
		*s = (*s)[1:]
	}
	return a
}

func TestDo_repeatsOnlyWhatCannotActTwice(t *testing.T) {
	t.Parallel()
	refused, cut := Outage(false, "refused"), Outage(true, "cut off")
	for name, c := range map[string]struct {
		op      Op
		answers script
		text    string
		matches error
	}{
		"a start outlasts a lost answer":  {Queue, script{cut, refused, {}}, "<nil>", nil},
		"a start that never arrived":      {Queue, script{refused}, "nothing was queued", fault.ErrUnreachable},
		"a start that may have arrived":   {Queue, script{cut, refused}, "may exist", fault.ErrUnreachable},
		"a full queue":                    {Queue, script{Fail(Busy, "full"), {}}, "full", fault.ErrBusy},
		"a refusal after a lost answer":   {Queue, script{cut, Fail(Busy, "full")}, "may exist", fault.ErrUnreachable},
		"a refused call":                  {Call, script{refused, {}}, "<nil>", nil},
		"a call that may have begun":      {Call, script{cut, {}}, "may or may not", nil},
		"a tick that may have fired":      {RunSchedule, script{cut, {}}, "LastRun", fault.ErrUnreachable},
		"a removal whose answer was lost": {RemoveSchedule, script{cut, Fail(NotFound, "none")}, "<nil>", nil},
		"a wait outlasts a long outage":   {Wait, append(slices.Repeat(script{cut, {IsOpen: true}}, 500), Fail(Deadline, "late")), "late", context.DeadlineExceeded},
		"a wait with a revoked token":     {WaitTree, script{Fail(Denied, "revoked"), {}}, "revoked", fault.ErrDenied},
		"a failure of a later release":    {Find, script{Fail("new", "unheard of")}, "unheard of", nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			_, err := Do(t.Context(), &c.answers, Request{Op: c.op})
			if !strings.Contains(fmt.Sprint(err), c.text) || c.matches != nil && !errors.Is(err, c.matches) {
				t.Errorf("%s: got %v, want %q and %v", name, err, c.text, c.matches)
			}
		})
	}
}

func TestDo_endsAnOutageWithItsContext(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		away := &script{Outage(false, "away")}
		ctx, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		if _, err := Do(ctx, away, Request{Op: Queue}); !errors.Is(err, fault.ErrUnreachable) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("at a deadline: got %v, want both errors", err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		if _, err := Do(ctx, away, Request{Op: Queue}); !fault.IsCancellation(err, context.Canceled) {
			t.Errorf("after a cancel: got %v, want no failure", err)
		}
	})
}

// A slowScript takes an hour for each answer.
type slowScript struct{ script }

func (s *slowScript) Try(ctx context.Context, r Request) Answer {
	time.Sleep(time.Hour)
	return s.script.Try(ctx, r)
}

func TestDo_failsOverAfterALongWaitForWork(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, op := range []Op{Call, Cancel} {
			if _, err := Do(t.Context(), &slowScript{script{Outage(false, "draining"), {}}}, Request{Op: op}); err != nil {
				t.Errorf("%s: %v", op, err)
			}
		}
	})
}

func TestDo_namesItsDeadlineOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		late := context.DeadlineExceeded.Error()
		for _, text := range []string{"away", late, "ask a node: " + late, late + ": no answer"} {
			ctx, stop := context.WithTimeout(t.Context(), time.Second)
			_, err := Do(ctx, &script{Outage(true, "%s", text)}, Request{Op: Queue})
			stop()
			if strings.Count(fmt.Sprint(err), late) != 1 {
				t.Errorf("after %q: got %v", text, err)
			}
		}
	})
}
