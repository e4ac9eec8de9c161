package httpworker

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
)

func TestHealth_holdsUpOnlyResultsThatMayBeTruncated(t *testing.T) {
	t.Parallel()
	for result, isComplete := range map[string]bool{`{"a":1}`: true, `[1]`: true, `12`: false, `"[text"`: false, ``: false} {
		if got := goneTimeoutAfter(json.RawMessage(result)); (got < goneTimeout) != isComplete {
			t.Errorf("%q waits for up to %v", result, got)
		}
	}
}

func TestHealth_findsBrokenServers(t *testing.T) {
	// Each history is a list of events. "broken" is expected of the check before it, and of no other.
	for name, history := range map[string]string{
		"fails":                   "bad bad bad broken",
		"recovers":                "bad bad ok bad bad ok",
		"fails with jobs":         "begin bad heard bad heard bad broken",
		"hangs":                   "silent silent silent broken",
		"has one thread":          "begin silent silent silent silent heard end begin silent silent silent silent",
		"hangs under load":        "begin silent begin silent end silent begin end silent silent broken",
		"works on after a cancel": "begin silent end silent silent silent broken",
	} {
		var h health
		events := strings.Fields(history)
		for i, event := range events {
			var isBroken bool
			switch event {
			case "begin":
				h.begin()
			case "end":
				h.end(h.running[0])
			case "heard":
				h.noteActivity()
			default:
				if err, ok := map[string]error{"ok": nil, "bad": errors.New("503"), "silent": errSilent}[event]; ok {
					isBroken = h.checked(err)
				}
			}
			if want := i+1 < len(events) && events[i+1] == "broken"; isBroken != want {
				t.Errorf("%s: after %v, broken is %v", name, events[:i+1], isBroken)
			}
		}
	}
}
