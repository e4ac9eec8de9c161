package daemon

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/discovery"
)

func TestElectorate_checksTheNumberOfVoters(t *testing.T) {
	for _, c := range []struct {
		voters  int
		joins   bool
		seen    []string // The names of the live registrars, at one moment after the other.
		want    int
		problem string
	}{
		{0, false, []string{"a"}, 1, ""},
		{0, true, []string{"a"}, 0, "--voters"},
		{0, false, []string{"a b", "a"}, 0, "--voters"},
		{3, true, []string{"a"}, 3, ""},
		{3, true, []string{"a b c"}, 3, ""},
		{1, false, []string{"a b"}, 0, "sees 2 registrars"},
		{3, true, []string{"a b c d", "a b d"}, 3, ""},
		{3, true, []string{"a b b c"}, 3, "--name"},
	} {
		e := &electorate{voters: c.voters, hasOthers: c.joins}
		var got int
		var err error
		for _, names := range c.seen {
			s := discovery.Status{Name: "a"}
			for name := range strings.FieldsSeq(names) {
				s.Members = append(s.Members, discovery.Member{Name: name})
			}
			got, err = e.check(s)
		}
		if got != c.want || (err == nil) != (c.problem == "") || !strings.Contains(fmt.Sprint(err), c.problem) {
			t.Errorf("%+v: got %d, %v", c, got, err)
		}
	}
}
