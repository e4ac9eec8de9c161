package budget

import (
	"context"
	"fmt"
	"testing"
)

func TestOutput_learnsWhenItsShareIsWanted(t *testing.T) {
	t.Parallel()
	done, stop := context.WithCancel(t.Context())
	stop()
	q, calls := &Quota{Max: 16, PerOwner: 10}, ""
	output := func(owner string, cost int64) *Output {
		o := NewOutput(q, owner)
		o.Watch(func(isWanted bool) { calls += fmt.Sprint(owner, ":", isWanted, " ") })
		_ = o.Reserve(done, cost) // Some do not fit.
		return o
	}
	expect := func(want string) {
		t.Helper()
		if calls != want {
			t.Errorf("the calls are %q, want %q", calls, want)
		}
		calls = ""
	}
	alice, bob := output("alice", 8), output("bob", 6)
	expect("")
	output("alice", 8) // Only her own limit is in the way.
	expect("alice:true ")
	output("carol", 8)
	expect("bob:true ")
	alice.Free()
	expect("alice:false ")
	bob.Close()
	if len(q.watchers) != 3 {
		t.Errorf("%d outputs are watched, want 3", len(q.watchers))
	}
	expect("")
}
