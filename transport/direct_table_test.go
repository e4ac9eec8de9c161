package transport

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A brief exchange gets no direct connection, even if a heartbeat falls into it. One that lasts does.
func TestTable_shouldPropose(t *testing.T) {
	now := time.Unix(1e9, 0)
	for sent, want := range map[string]bool{"mmmmmmm": false, "mmbmm": false, "mmmmmmmm": true, "mbb": true} { // b is a heartbeat.
		table := newTable("default", identity.UUID{1}, 10*time.Second)
		p := table.peerForReceive(now, identity.UUID{2})
		p.isHeard = true
		proposes := false
		for _, kind := range sent {
			if kind == 'b' {
				p.direct.countBeat()
			}
			proposes = table.shouldPropose(now, p) || proposes
		}
		if proposes != want {
			t.Errorf("after %s: a proposal is %v, want %v", sent, proposes, want)
		}
	}
}

// A peer whose direct connection has broken and whose port is closed is lost after two misses, unless there
// is a sign that it lives.
func TestTable_recordMiss(t *testing.T) {
	const connID = 7
	now := time.Unix(1e9, 0)
	for name, c := range map[string]struct {
		between func(*table, *peer)
		losses  int
	}{
		"nothing":                            {func(*table, *peer) {}, 1},
		"more misses":                        {func(t *table, p *peer) { t.recordMiss(now, p); t.recordMiss(now, p) }, 1},
		"an earlier direct connection's end": {func(_ *table, p *peer) { p.direct.closedID = connID - 1 }, 1},
		"it reports the end":                 {func(_ *table, p *peer) { p.direct.closedID = connID }, 0},
		"its port is open":                   {func(_ *table, p *peer) { p.direct.setRefusing(connID, false) }, 0},
		"a batch of it":                      {func(t *table, p *peer) { t.receive(now, p, Control, &header{}, 0) }, 0},
		"our bus is just back":               {func(t *table, _ *peer) { t.restore(now) }, 0},
	} {
		table := newTable("default", identity.UUID{1}, 10*time.Second)
		p := table.peerForReceive(now, identity.UUID{2})
		p.direct.setRefusing(connID, true)
		table.recordMiss(now, p)
		c.between(table, p)
		table.recordMiss(now, p)
		if len(table.losses) != c.losses {
			t.Errorf("%s between two misses: %d losses, want %d", name, len(table.losses), c.losses)
		}
	}
}
