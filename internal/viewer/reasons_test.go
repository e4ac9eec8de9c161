package viewer

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/job/listing"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestShow_givesAReasonToThoseWhomItInvolves(t *testing.T) {
	t.Parallel()
	const why, all = "WHY", "ann bob eve"
	actor := func(name string) identity.ActorID { return identity.ActorID{Name: name, UUID: identity.New()} }
	ann, bob := actor("ann/x"), actor("bob/y")
	pool := actor("pool")
	id := identity.New()
	hold, noPool := &journal.Wait{Cause: journal.WaitHold}, &journal.Wait{Cause: journal.WaitNoPool}
	for name, tt := range map[string]struct {
		record  any
		readers string
	}{
		"an error":                  {journal.Run{By: "ann", State: "error", Reason: why}, "ann"},
		"an error after a cancel":   {journal.Run{By: "ann", State: "lost", Canceller: bob, Reason: why}, "ann"},
		"a cancel":                  {journal.Run{By: "ann", State: "canceled", Canceller: bob, Reason: why}, "ann bob"},
		"a cancel with the same id": {journal.Explanation{Of: "cancel", Origin: ann, Cancels: []journal.Cancel{{Canceller: bob, Reason: why}}}, "bob"},
		"a drain":                   {journal.Run{By: "ann", State: "canceled", Drained: true, Reason: why}, all},
		"a silent node":             {journal.Run{By: "ann", State: "unknown", Reason: why}, all},
		"a hold":                    {journal.Run{By: "ann", State: "queued", Waits: hold, Reason: why}, all},
		"rejected arguments":        {journal.Run{By: "ann", State: "queued", Waits: noPool, Reason: why}, "ann"},
		"the same in a list":        {listing.ActiveJob{By: "ann", State: "queued", Reason: why}, "ann"},
		"a wait":                    {journal.Run{By: "ann", State: "queued", Waits: &journal.Wait{Text: why}}, all},
		"an earlier attempt":        {journal.Run{By: "ann", State: "running", Attempts: &[]journal.Attempt{{State: "error", Reason: why}}}, "ann"},
		"the end of a term":         {lease.Lease{Last: lease.EndedTerm{Why: why}}, ""},

		"the event of a failed run":  {journal.Event{Kind: journal.RunEnded, Actor: ann, Outcome: "error", Canceller: bob, Reason: why}, "ann"},
		"the event of a failed call": {journal.Event{Kind: journal.ContextEnded, Context: id, Actor: pool, Peer: ann, Reason: why}, "ann"},
		"the event of a cancel":      {journal.Event{Kind: journal.CancelReached, Context: id, Peer: ann, Canceller: bob, Hop: 1, Reason: why}, "ann bob"},
		"that of a foreign parent":   {journal.Event{Kind: journal.CancelReached, Actor: ann, Canceller: pool, Hop: 1, Foreign: true, Reason: why}, ""},
		"that of its next step":      {journal.Event{Kind: journal.CancelReached, Context: id, Peer: ann, Canceller: ann, Origin: bob, Hop: 2, OriginReason: why}, "bob"},
		"that of a failed actor":     {journal.Event{Kind: journal.ActorCanceled, Actor: pool, Canceller: pool, Reason: why}, ""},
		"that of a lost link":        {journal.Event{Kind: journal.LinkLost, Reason: why}, all},

		"an explained error":     {journal.Explanation{Of: "run", Opener: ann, Outcome: "error", Reason: why}, "ann"},
		"an explained cancel":    {journal.Explanation{Of: "run", Opener: ann, Outcome: "canceled", Canceller: bob, Reason: why}, "ann bob"},
		"a cancel by its own id": {journal.Explanation{Of: "cancel", Origin: bob, Wave: id, Cause: why}, "bob"},
	} {
		var readers []string
		for login := range strings.FieldsSeq(all) {
			if text, _ := json.Marshal(Show(Viewer{name: login, readsOwn: true}, tt.record)); strings.Contains(string(text), why) {
				readers = append(readers, login)
			}
		}
		if got := strings.Join(readers, " "); got != tt.readers {
			t.Errorf("%s: %q read the reason, want %q", name, got, tt.readers)
		}
		if text, _ := json.Marshal(Show(Viewer{others: content}, tt.record)); !strings.Contains(string(text), why) {
			t.Errorf("%s: an admin gets %s", name, text)
		}
		// Without tokens, nobody has a name. The end of a term is content, and no reason.
		_, isContent := tt.record.(lease.Lease)
		if text, _ := json.Marshal(Show(Viewer{hasNoOwners: true}, tt.record)); strings.Contains(string(text), why) == isContent {
			t.Errorf("%s: a client of a server without tokens gets %s", name, text)
		}
	}
}

func TestShow_givesTheErrorOfATraceToTheOwnerOfThatWork(t *testing.T) {
	t.Parallel()
	ann, pool := identity.ActorID{Name: "ann/x", UUID: identity.New()}, identity.ActorID{Name: "bob", UUID: identity.New()}
	for _, e := range []journal.Event{{Actor: pool, Peer: ann}, {Actor: ann, Peer: pool, Opener: true}} {
		e.Kind, e.Context = journal.ContextEnded, identity.New()
		e.Outcome, e.Reason = "error", "WHY"
		e.Trace = journal.TraceID(identity.New())
		x, err := journal.Explain([]journal.Event{e}, e.Trace.String())
		if err != nil {
			t.Fatal(err)
		}
		for login, want := range map[string]string{"ann": "WHY", "bob": ""} {
			if got := Show(Viewer{name: login, readsOwn: true}, x).Reason; got != want {
				t.Errorf("%s reads %q in %+v", login, got, x)
			}
		}
	}
}

func TestKeepOwnReasons_takesThemFromTheWorkOfTheViewerAlone(t *testing.T) {
	t.Parallel()
	const parent = "its parent was canceled"
	own := func(_, owner string) (*journal.Explanation, error) {
		return &journal.Explanation{Reason: parent, Cause: parent + " for " + owner}, nil
	}
	for v, want := range map[Viewer]string{{name: "ann", readsOwn: true}: parent + " for ann", {others: content}: "WHY"} {
		x := &journal.Explanation{Of: "context", Opener: identity.ActorID{Name: "ann"}, Wave: identity.New(), Reason: "WHY", Cause: "WHY"}
		v.KeepOwnReasons(x, x.ID, own)
		if x.Cause != want || !strings.HasPrefix(want, x.Reason) {
			t.Errorf("%+v gets %q and %q, want %q", v, x.Reason, x.Cause, want)
		}
	}
}
