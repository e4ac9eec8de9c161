package work

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

func TestLongestWait(t *testing.T) {
	t.Parallel()
	a, b := identity.New(), identity.New()
	for _, c := range []struct {
		name  string
		waits []Wait
		want  time.Duration
	}{
		{"nothing waits", nil, 0},
		{"jobs without a backlog", []Wait{{Age: 3}, {Age: 7}}, 7},
		{"another pool has taken the oldest job", []Wait{{a, 9, true}, {a, 2, false}}, 2},
		{"two backlogs", []Wait{{a, 9, true}, {b, 2, true}, {Age: 5}}, 9},
		{"an empty backlog keeps its position", []Wait{{a, 9, false}, {a, 8, false}, {b, 1, true}}, 1},
	} {
		if got := LongestWait(c.waits); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
