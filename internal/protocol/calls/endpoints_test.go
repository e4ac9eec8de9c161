package calls

import "testing"

func TestHas_theFlagsOfReleasedNames(t *testing.T) {
	t.Parallel()
	const both = Internal | Quiet
	released := map[string]Flag{
		"actor:wait": both, "actor:holder": both, "actor:topic": both, "actor:describe": both, "actor:slot": both,
		"actor:endpoints": both, "pool:backlog": both, "pool:watch": both, "actor:send": Internal,
		"pool:size": 0, "run": 0, "": 0,
	}
	for name, want := range released {
		for _, flag := range []Flag{Internal, Quiet} {
			if got := Has(name, flag); got != (want&flag != 0) {
				t.Errorf("%q has the flag %d: %v", name, flag, got)
			}
		}
	}
	for _, own := range ownEndpoints {
		if want, ok := released[own.name]; ok && own.flags != want {
			t.Errorf("a row for %q has the flags %d, want %d", own.name, own.flags, want)
		}
	}
}
