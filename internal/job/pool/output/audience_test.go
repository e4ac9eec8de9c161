package output

import (
	"io"
	"strings"
	"testing"
)

func TestAudience_decidesWhoReadsText(t *testing.T) {
	t.Parallel()
	// The jobs of ended and then of running get ids from 1. The last one is the reader.
	for name, c := range map[string]struct {
		ended, running, tag string
		isTrusted, isRead   bool
	}{
		"one user after a tick":             {ended: "ann app:a", running: "ann", isRead: true},
		"one user after ticks of two apps":  {ended: "app:a app:b", running: "ann", isRead: true},
		"a tick after one user":             {ended: "ann", running: "app:a", isRead: true},
		"a tick after two users":            {ended: "ann bob", running: "app:a"},
		"a tick between two users":          {ended: "ann app:a", running: "bob"},
		"the first of two users again":      {ended: "ann bob", running: "ann"},
		"no tag during a tick":              {running: "app:a ann"},
		"her tag during a tick":             {running: "app:a ann", tag: "KEY>2 5\n", isRead: true},
		"late text of a tick":               {ended: "app:a", running: "ann", tag: "KEY>1 5\n"},
		"her late text after a tick":        {ended: "ann app:a", running: "ann", tag: "KEY>1 5\n", isRead: true},
		"her tag after another user":        {ended: "bob", running: "ann", tag: "KEY>2 5\n", isRead: true},
		"her tag beside her own job":        {ended: "bob", running: "ann ann", tag: "KEY>3 5\n", isRead: true},
		"her tag beside another user":       {running: "bob ann", tag: "KEY>2 5\n"},
		"a trusted tag beside another user": {running: "bob ann", tag: "KEY>2 5\n", isTrusted: true, isRead: true},
	} {
		r, reader := &Router{Secret: "KEY"}, new(Job)
		if c.isTrusted {
			r.TrustTags()
		}
		for i, owner := range strings.Fields(c.ended + " " + c.running) {
			reader = &Job{ID: reader.ID + 1, Owner: owner, IsApp: strings.HasPrefix(owner, "app:")}
			r.Begin(reader)
			if i < len(strings.Fields(c.ended)) {
				r.End(reader)
			}
		}
		_, _ = io.WriteString(r.Tap(io.Discard, false), c.tag+"text\n")
		r.End(reader)
		want := withheld
		if c.isRead {
			want = "text\n"
		}
		if got := reader.Last(); got != want && got != workerPrefix+want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
