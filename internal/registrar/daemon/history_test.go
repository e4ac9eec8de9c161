package daemon

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/transport"
)

// unstarted returns a registrar whose parts the test starts and stops.
func unstarted(t *testing.T) *registrar {
	t.Helper()
	cfg, err := Config{HTTP: anyPort, NATSListen: anyPort, Gossip: anyPort}.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	return &registrar{cfg: cfg}
}

func mustStop(t *testing.T, parts []part) {
	t.Helper()
	if err := stopParts(parts, time.Minute, nil); err != nil {
		t.Error(err)
	}
}

// deniesHistory reports whether a question gets the answer that a new node takes for a missing record.
func deniesHistory(t *testing.T, bus *transport.NATS) bool {
	ctx, stop := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer stop()
	_, err := bus.Request(ctx, journal.HistorySubject(""), nil)
	return errors.Is(err, fault.ErrUnreachable)
}

func TestRegistrar_doesNotDenyItsHistoryWhileItStarts(t *testing.T) {
	t.Parallel()
	r := unstarted(t)
	defer func() { mustStop(t, r.parts()) }()
	url, err := r.startBus(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if deniesHistory(t, dial(t, url)) {
		t.Error("before the history is open, a node learns that there is none")
	}
}

func TestRegistrar_doesNotDenyItsHistoryWhileItStops(t *testing.T) {
	t.Parallel()
	r := unstarted(t)
	defer r.wg.Wait()
	if err := r.start(t.Context()); err != nil {
		mustStop(t, r.parts())
		t.Fatal(err)
	}
	bus, parts := dial(t, r.broker.URL()), r.parts()
	last := slices.IndexFunc(parts, func(p part) bool { return p.name == "nats connection" })
	defer mustStop(t, parts[last:])
	mustStop(t, parts[:last])
	if deniesHistory(t, bus) {
		t.Error("after the history has closed, a node learns that there is none")
	}
}
