package queue_test

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

func TestKeepResults_uploadsOnlyWhatAStepWaitsFor(t *testing.T) {
	t.Parallel()
	results := []queue.Result{{Run: identity.New(), Data: []byte("spare")}, {Run: identity.New(), Data: []byte("wanted")}}
	for name, c := range map[string]struct {
		afterUpload []queue.ResultNeed
		want        queue.ResultNeed
		err         error
	}{
		"it is kept":             {[]queue.ResultNeed{queue.ResultKept}, queue.ResultKept, nil},
		"its parts have expired": {[]queue.ResultNeed{queue.ResultWanted}, queue.ResultWanted, fault.ErrBusy},
		"a rollback to 0.6.0":    {nil, queue.ResultUnknown, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			var uploaded []byte
			client := &queue.Client{Bus: smallQueue{answer: func(r queue.Request) queue.Answer {
				if part, ok := r.(*queue.Part); ok {
					uploaded = append(uploaded, part.Data...)
				}
				if uploaded == nil {
					return queue.Answer{Needs: []queue.ResultNeed{queue.ResultUnneeded, queue.ResultWanted}}
				}
				return queue.Answer{Needs: c.afterUpload}
			}}}
			needs, err := client.KeepResults(t.Context(), fuzzNode, results)
			if !slices.Equal(needs, []queue.ResultNeed{queue.ResultUnneeded, c.want}) || !errors.Is(err, c.err) || string(uploaded) != "wanted" {
				t.Errorf("%s: got %v, %v after an upload of %q; want %v, %v", name, needs, err, uploaded, c.want, c.err)
			}
		})
	}
}

// The two causes need different settings.
func TestLogRefusal_tellsADroppedResultFromALargeOne(t *testing.T) {
	t.Parallel()
	for want, data := range map[string][]byte{"was dropped": nil, "too large": []byte("1")} {
		var log strings.Builder
		queue.Result{Data: data}.LogRefusal(slog.New(slog.NewTextHandler(&log, nil)))
		if got := log.String(); !strings.Contains(got, want) || strings.Count(got, "\n") != 1 {
			t.Errorf("the log has %q, want one line with %q", got, want)
		}
	}
}
