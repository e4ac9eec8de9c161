package manager

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
)

func TestDeclared_callsOnlyTheFunctionsThatItHasSeen(t *testing.T) {
	t.Parallel()
	var d endpointCache
	seen := function{identity.New(), "resize"}
	d.addFunction(seen)
	for f, want := range map[function]job.Expect{seen: job.CallFirst, {seen.actor, "other"}: job.OpenFirst, {identity.New(), seen.name}: job.OpenFirst} {
		if got := d.expect(f); got != want {
			t.Errorf("expect(%v) = %v, want %v", f, got, want)
		}
	}
	for range maxCached {
		d.addFunction(function{identity.New(), seen.name})
	}
	if n := len(d.functions); n > maxCached {
		t.Errorf("it remembers %d functions", n)
	}
}

func TestDeclared_refusesNoEndpointOfASilentActor(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		var d endpointCache
		ctx, stop := context.WithTimeout(w.Context(), time.Second)
		defer stop()
		w.cluster.Stall(w.far)
		if err := d.check(ctx, w.actor, "count"); err != nil {
			w.Errorf("while the actor is silent: %v", err)
		}
		w.cluster.Release(w.far)
		time.Sleep(5 * time.Second)
		for endpoint, want := range map[string]error{"count": nil, "none": cluster.ErrNoEndpoint} {
			if err := d.check(w.Context(), w.actor, endpoint); !errors.Is(err, want) {
				w.Errorf("afterwards, %s gets %v, want %v", endpoint, err, want)
			}
		}
	})
}
