package tunnel

import (
	"testing"
	"time"
)

func TestRotation_reachesEachRouteThatHasNotFailedLately(t *testing.T) {
	t.Parallel()
	var r rotation
	now, routes := time.Now(), []Route{{URL: "a"}, {URL: "b"}, {URL: "c"}}
	expect := func(want string) {
		t.Helper()
		for i := range want {
			if got := r.next(now, routes).URL; got != want[i:i+1] {
				t.Fatalf("turn %d of %q takes %s", i, want, got)
			}
		}
	}
	expect("abcabc")
	r.avoid(now, routes[1])
	expect("acac")
	now = now.Add(avoidTime)
	expect("abc")
	for i, route := range routes {
		r.avoid(now.Add(-time.Duration(i)), route)
	}
	expect("c")
}
