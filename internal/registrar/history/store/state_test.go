package store

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
)

func TestFirstBorn_skipsIDsWithoutATime(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, run := open(t, Config{}), ended("", 0)
		mustWrite(t, s, run, &Entry{Note: &Note{ID: identity.UUID{15: 1}, Kind: NoteStreaks}})
		err := s.file.Load().read(func(tx *txn) {
			if got, want := tx.firstBorn(), identity.Born(run.ID()); !got.Equal(want) {
				t.Errorf("the first entry is from %v, want %v", got, want)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}
