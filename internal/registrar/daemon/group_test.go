package daemon

import (
	"fmt"
	"testing"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
)

func TestGroupOf_countsARestartedRegistrarOnce(t *testing.T) {
	t.Parallel()
	member := func(id byte, name, addr, version string) discovery.Member {
		return discovery.Member{ID: identity.UUID{id}, Name: name, Addr: addr, Version: version, Route: "0.0.0.0:6222 " + fmt.Sprint(id)}
	}
	self := member(5, "a", "10.0.0.1:1", "1")
	b := member(2, "b", "10.0.0.2:1", "1")
	c := member(3, "c", "10.0.0.3:1", "1")
	type members = []discovery.Member
	for what, test := range map[string]struct {
		known            int
		members, missing members
		want             string
	}{
		"its predecessor":            {4, members{b, c, member(1, "a", self.Addr, "")}, nil, `3 voters, 2 others, apart ""`},
		"one with a clock ahead":     {4, members{b, c, member(9, "a", self.Addr, "")}, nil, `3 voters, 2 others, apart ""`},
		"that of another":            {4, members{b, c, member(1, "b", b.Addr, "")}, nil, `3 voters, 2 others, apart ""`},
		"before Known has both":      {3, members{b, member(1, "b", b.Addr, "")}, members{c}, `3 voters, 1 others, apart ""`},
		"at another host":            {4, members{b, c, member(1, "a", "10.0.0.9:1", "")}, nil, `4 voters, 3 others, apart "a"`},
		"another one with this name": {3, members{b, member(1, "a", "10.0.0.1:2", "")}, nil, `3 voters, 2 others, apart "a"`},
	} {
		s := discovery.Status{ID: self.ID, Known: test.known, Members: append(test.members, self), Missing: test.missing}
		g, name := groupOf(s), firstUnlinked(s, &fakeBroker{linked: map[string]bool{"2": true, "3": true}})
		if got := fmt.Sprintf("%d voters, %d others, apart %q", g.Size, len(g.Others), name); got != test.want {
			t.Errorf("%s: %s, want %s", what, got, test.want)
		}
	}
}
