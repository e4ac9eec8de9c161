package outbox

import (
	"errors"
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// report returns a report of about a megabyte.
func report(id identity.UUID, state string) []*store.Entry {
	r := &journal.RunRecord{Run: journal.Run{ID: id, State: state}, Result: make([]byte, 1<<20)}
	return []*store.Entry{{Record: r, Source: store.FromReport}}
}

func TestBox_isBounded(t *testing.T) {
	t.Parallel()
	b, repeated := New(4<<20), report(identity.New(), journal.RunOK)
	for range 10 {
		b.Put(repeated, false, func(error) { t.Error("repeats take room") })
	}
	for range 10 {
		b.Put(report(identity.New(), journal.RunOK), false, nil)
	}
	err := b.Await(t.Context(), report(identity.New(), journal.RunOK))
	if u := b.Usage(); !errors.Is(err, store.ErrBusy) || u.Bytes > 5<<20 || u.Dropped != 7 || u.RefusedAt.IsZero() {
		t.Errorf("a full box gives %v, and has %+v", err, u)
	}
}

func TestRound_confirmsOnlyWhatWasPutBefore(t *testing.T) {
	t.Parallel()
	b, id := New(4<<20), identity.New()
	var told []string
	put := func(state string) { b.Put(report(id, state), false, func(error) { told = append(told, state) }) }
	put(journal.RunRunning)
	entries, finish := b.Round()
	put(journal.RunOK)
	b.Remove(entries)
	finish(nil)
	entries, finish = b.Round()
	if len(told) != 1 || len(entries) != 1 || entries[0].IsOpen() {
		t.Fatalf("%v are confirmed, and %d entries wait; want the end to wait", told, len(entries))
	}
	b.Remove(entries)
	finish(nil)
	if !slices.Equal(told, []string{journal.RunRunning, journal.RunOK}) || b.Usage().Bytes != 0 {
		t.Errorf("%v are confirmed, and the box has %+v", told, b.Usage())
	}
}
