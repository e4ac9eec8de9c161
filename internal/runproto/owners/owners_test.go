package owners

import (
	"context"
	"errors"
	"testing"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/hedge"
)

// A directBus answers each request at once, from the one handler of its subject.
type directBus struct {
	hedge.Bus
	handlers map[string]func(subject, reply string, data []byte)
	answer   []byte
}

func (b *directBus) Subscribe(subject, _ string, handle func(subject, reply string, data []byte)) (func(), error) {
	b.handlers[subject] = handle
	return func() { delete(b.handlers, subject) }, nil
}

func (b *directBus) Publish(_, _ string, data []byte) error {
	b.answer = data
	return nil
}

func (b *directBus) Request(_ context.Context, subject string, data []byte) ([]byte, error) {
	if b.handlers[subject] == nil {
		return nil, fault.ErrUnreachable
	}
	b.handlers[subject](subject, "reply", data)
	return b.answer, nil
}

func TestClaim_holdsForOneNodeAndOwnerUntilItsRelease(t *testing.T) {
	t.Parallel()
	bus, node := &directBus{handlers: make(map[string]func(_, _ string, _ []byte))}, identity.New()
	release, err := Claim(bus, "", node, "shop")
	if err != nil {
		t.Fatal(err)
	}
	want := func(want bool, node identity.UUID, owner string) {
		t.Helper()
		if got, err := IsClaimed(t.Context(), bus, identity.DefaultRealm, node, owner); got != want || err != nil {
			t.Errorf("%v works for %s: %v, %v; want %v", node, owner, got, err, want)
		}
	}
	want(true, node, "shop")
	want(false, node, "shops")
	want(false, identity.New(), "shop")
	release()
	want(false, node, "shop")
}

func TestIsClaimed_takesATimeoutForNoAnswer(t *testing.T) {
	t.Parallel()
	over, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := IsClaimed(over, new(directBus), "", identity.New(), "shop"); !errors.Is(err, fault.ErrUnreachable) {
		t.Errorf("the error is %v, so the claim counts as denied", err)
	}
}

func TestClaim_needsNoBusInMemory(t *testing.T) {
	t.Parallel()
	release, err := Claim(nil, "", identity.New(), "shop")
	if err != nil {
		t.Fatal(err)
	}
	release()
}
