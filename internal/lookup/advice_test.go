package lookup

import (
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
)

func TestAdvice_isOnlyForRunsThatThePresetWouldHaveHelped(t *testing.T) {
	t.Parallel()
	now, node := time.Unix(1e9, 0), identity.NodeID{Name: "a"}
	after := func(state string) *[]journal.Attempt { return &[]journal.Attempt{{Number: 1, State: state}} }
	for name, c := range map[string]struct {
		run        journal.Run
		isRejected bool
		want       string
	}{
		"stuck for a day":             {run: journal.Run{State: journal.RunUnknown, Retries: 5, SettlesAt: now.Add(24 * time.Hour)}, want: "is silent"},
		"stuck without retries":       {run: journal.Run{State: journal.RunUnknown}, want: "is silent"},
		"silent with the preset":      {run: journal.Run{State: journal.RunUnknown, Retries: 25, SettlesAt: now.Add(time.Minute)}},
		"lost without retries":        {run: journal.Run{State: journal.RunLost}, want: "loss of its machine"},
		"lost with retries left":      {run: journal.Run{State: journal.RunLost, Attempt: 1, Retries: 5}, want: "loss of its machine"},
		"lost at the last attempt":    {run: journal.Run{State: journal.RunLost, Attempt: 26, Retries: 25, Attempts: after(journal.RunLost)}},
		"lost after a cancel":         {run: journal.Run{State: journal.RunLost, Canceller: identity.ActorID{Name: "ann", UUID: identity.New()}}},
		"drained":                     {run: journal.Run{State: journal.RunCanceled, Drained: true}, want: "stop of its machine"},
		"canceled":                    {run: journal.Run{State: journal.RunCanceled}},
		"failed without retries":      {run: journal.Run{State: journal.RunFailed, Node: node}, want: "no retries"},
		"failed after a snooze":       {run: journal.Run{State: journal.RunFailed, Node: node, Attempt: 2, Retries: 1, Attempts: after(queue.Snoozed)}, want: "no retries"},
		"failed at the last attempt":  {run: journal.Run{State: journal.RunFailed, Node: node, Attempt: 2, Retries: 1, Attempts: after(journal.RunFailed)}},
		"failed outside the queue":    {run: journal.Run{State: journal.RunFailed, Node: node}, want: "--queue"},
		"failed in the queue":         {run: journal.Run{State: journal.RunFailed}, want: "deploy-wait"},
		"rejected after a long delay": {run: journal.Run{State: journal.RunFailed, NotBefore: now, Ended: now}, isRejected: true, want: "deploy-wait"},
		"rejected by an entity":       {run: journal.Run{State: journal.RunFailed, Actor: identity.ActorID{Name: "entity:cart:7"}}, isRejected: true},
		"stuck with a long lease":     {run: journal.Run{State: journal.RunUnknown, Retries: 25, LostAfter: time.Hour, SettlesAt: now.Add(time.Hour)}, want: "lease is 1h"},
		"failed for good":             {run: journal.Run{State: journal.RunFailed, Node: node, Attempt: 1, Retries: 25}},
		"rejected at once":            {run: journal.Run{State: journal.RunFailed, Retries: 3}, isRejected: true, want: "deploy-wait"},
		"rejected after a long wait":  {run: journal.Run{State: journal.RunFailed, Since: now, Ended: now.Add(time.Hour)}, isRejected: true},
		"timed out":                   {run: journal.Run{State: journal.RunDeadline}},
		"succeeded without an option": {run: journal.Run{State: journal.RunOK}},
	} {
		got := adviceFor(&c.run, c.isRejected, now)
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
