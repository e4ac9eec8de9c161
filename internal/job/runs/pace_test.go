package runs

import (
	"context"
	"errors"
	"testing"

	"github.com/tandem-actors/tandem/internal/journal"
)

// A freeRoom has room at once.
type freeRoom struct{ Room }

func (freeRoom) Reserve(context.Context, int) error { return nil }

func TestMakeRoom_keepsARecordThatFits(t *testing.T) {
	t.Parallel()
	record := journal.RunRecord{Result: make([]byte, 2*Large)}
	err := Attacher{Room: freeRoom{}}.makeRoom(t.Context(), record.Run.ID, &record, func() error { return errors.New("it waits") })
	if err != nil || len(record.Result) != 2*Large {
		t.Errorf("the result has %d bytes; %v", len(record.Result), err)
	}
}
