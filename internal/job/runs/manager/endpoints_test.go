package manager

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
)

func TestDeclared_callsOnlyTheFunctionsThatItHasSeen(t *testing.T) {
	t.Parallel()
	var d declared
	seen := function{identity.New(), "resize"}
	d.addFunction(seen)
	for f, want := range map[function]job.Expect{seen: job.CallFirst, {seen.actor, "other"}: job.OpenFirst, {identity.New(), seen.name}: job.OpenFirst} {
		if got := d.expect(f); got != want {
			t.Errorf("expect(%v) = %v, want %v", f, got, want)
		}
	}
	for range maxDeclared {
		d.addFunction(function{identity.New(), seen.name})
	}
	if n := len(d.functions); n > maxDeclared {
		t.Errorf("it remembers %d functions", n)
	}
}
