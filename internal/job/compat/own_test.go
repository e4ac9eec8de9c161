package compat_test

import (
	"context"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/compat"
	"github.com/tandem-actors/tandem/transport"
)

func TestIsOwn_holdsOnlyForANodeThatSaysSo(t *testing.T) {
	t.Parallel()
	bus := transport.NewMemory().Attach()
	defer bus.Close()
	ours, service := identity.New(), identity.New()
	if err := compat.DeclareOwn(bus, "", ours); err != nil {
		t.Fatal(err)
	}
	for node, want := range map[identity.UUID]bool{ours: true, service: false} {
		if got, err := compat.IsOwn(t.Context(), bus, identity.DefaultRealm, node); got != want || err != nil {
			t.Errorf("got %t, %v; want %t", got, err, want)
		}
	}
	// Later releases send this question, and expect this answer.
	if answer, err := bus.Request(t.Context(), "tandem.default.n."+ours.String()+".own", nil); string(answer) != "own" {
		t.Errorf("got %q, %v", answer, err)
	}
	silent := busFunc(func(context.Context, string, []byte) ([]byte, error) { return nil, context.DeadlineExceeded })
	if got, err := compat.IsOwn(t.Context(), silent, "", ours); got || err == nil {
		t.Errorf("without an answer: got %t, %v; want an error", got, err)
	}
}
