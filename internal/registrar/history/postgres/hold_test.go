package postgres

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

func TestHold_P8_isToldToDispatchersUntilOneHasRecordedIt(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	s := open(t, url, Config{})
	isTold := func() (is bool) {
		leaderTerm := lead(t, s)
		defer leaderTerm.Close()
		check(t, leaderTerm.Open(t.Context(), func(e *store.Entry) { is = is || e.IsNote(store.NoteHold) }))
		return is
	}
	for _, kind := range []store.NoteKind{store.NoteSchedule, store.NoteSegment} {
		write(t, s, &store.Entry{Note: &store.Note{ID: identity.New(), Kind: kind}})
		if isTold() {
			t.Errorf("there is a hold after a note of the kind %d", kind)
		}
		_, err := Hold(t.Context(), address(t, url))
		check(t, err)
		for term := range 2 {
			if !isTold() {
				t.Errorf("term %d does not learn of the hold", term)
			}
		}
	}
}
