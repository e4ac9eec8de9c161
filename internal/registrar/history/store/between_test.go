package store

import (
	"slices"
	"testing"
)

func TestBetween_keepsToItsRangeAndLimit(t *testing.T) {
	t.Parallel()
	s, all := open(t, Config{}), []*Entry{waiting(1), waiting(1), waiting(1), waiting(1)}
	mustWrite(t, s, all...)
	for limit, want := range map[int][]*Entry{1: all[1:2], 9: all[1:3]} {
		got, err := s.Between(s.file.Load().id, all[0].ID(), all[2].ID(), limit)
		if err != nil || !slices.Equal(ids(got), ids(want)) {
			t.Errorf("with the limit %d: got %v, %v, want %v", limit, ids(got), err, ids(want))
		}
	}
}
