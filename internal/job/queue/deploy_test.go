package queue_test

import (
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/job/queue"
)

func TestMayAwait_refusesAReadingIfALaterOneFitsBetter(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		wanted, has string
		want        bool
	}{
		{"new", "mail", true},
		{"new", "", true},
		{"new", "run run:exec", true},
		{"new:exec", "run run:exec", true},
		{"new:exec", "mail", false},
		{"new:exec", "", false},
		{"mail:exec", "mail run run:exec", false},
		{"run", "mail", true},
		{"run", "shop", false},
		{"run:exec", "shop shop:exec", false},
	} {
		if got := queue.MayAwait("shop", c.wanted, strings.Fields(c.has)); got != c.want {
			t.Errorf("%q at an actor with %q: got %t", c.wanted, c.has, got)
		}
	}
}
