package failures

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestFailures_groupWhatPeopleCallTheSameError(t *testing.T) {
	t.Parallel()
	// A text is the type of an error or a canceller, a bar, and the reason.
	for _, tt := range []struct{ state, a, b, want string }{
		{"error", "|exit status 1", "|exit status 1", "exit status 1"},
		{"error", "|exit status 1", "|exit status 2", ""},
		{"error", "|HTTP 404 for row 1", "|HTTP 500 for row 1", ""},
		{"error", "KeyError|w@one: 'size'", "KeyError|w@two: 'size'", "KeyError: 'size'"},
		{"error", "KeyError|w@one: 'size'", "KeyError|w@one: 'model'", ""},
		{"error", "KeyError|w@one: x", "ValueError|w@one: x", ""},
		{"error", "AssertionError|w@one: ", "AssertionError|w@two: ", "AssertionError"},
		{"error", "E|row 7 took 1.5s.", "E|row -12345678 took 20s.", "E: row <n> took <n>s."},
		{"error", "E|no user42 (a3f09b1c)", "E|no user7 (12345678)", "E: no user<n> (<n>)"},
		{"error", "E|job 01a282e3-bd79-7b98-bcf9-ad2efe003c82", "E|job 01a282e3-0000-7b98-bcf9-ad2efe00ffff", "E: job <n>"},
		{"error", "E|[Errno 2] No file: '/in/a.png'", "E|[Errno 2] No file: 'in/é.png'", "E: [Errno 2] No file: '<path>'"},
		{"error", "E|get https://a.test/x: refused", "E|get http://b.test: refused", "E: get <url>: refused"},
		{"error", "E|call v@a: broken", "E|call v@b: broken", "E: call v@…: broken"},
		{"deadline", "|timed out after 5s", "|timed out after 10s", "timed out after <n>s"},
		{"canceled", "alice|enough", "alice|enough", "canceled by alice: enough"},
		{"canceled", "alice|enough", "bob|enough", ""},
		{"canceled", "alice|enough", "alice|too dear", ""},
	} {
		f := grouping{reader: asAdmin.Reader}
		for _, text := range []string{tt.a, tt.b} {
			kind, reason, _ := strings.Cut(text, "|")
			run := journal.Run{State: tt.state, Reason: reason, Actor: identity.ActorID{Name: "w"}, Canceller: identity.ActorID{Name: kind}}
			f.add(&FailedRun{Run: run}, Cause{Type: kind})
		}
		if groups, _ := f.largest(); (len(groups) == 2) != (tt.want == "") || len(groups) == 1 && groups[0].Error != tt.want {
			t.Errorf("%q and %q make %d groups, the first %q, want %q", tt.a, tt.b, len(groups), groups[0].Error, tt.want)
		}
	}
}

func TestFailures_haveBoundsAndLoseNoCount(t *testing.T) {
	t.Parallel()
	f := grouping{reader: asAdmin.Reader, byCause: true}
	for i := range 2 * maxTracked {
		f.add(&FailedRun{Run: journal.Run{State: journal.RunCanceled, Canceller: identity.ActorID{Name: fmt.Sprint(i)}}}, Cause{})
		f.add(&FailedRun{Run: journal.Run{ID: identity.New(), State: journal.RunLost}}, Cause{})
	}
	groups, others := f.largest()
	if first := groups[0]; len(groups) != maxListed || first.Count != 2*maxTracked || len(first.Runs) != maxExamples || others != 2*maxTracked-maxListed+1 {
		t.Errorf("%d groups and %d other runs; the first has %d runs and names %d", len(groups), others, first.Count, len(first.Runs))
	}
}
