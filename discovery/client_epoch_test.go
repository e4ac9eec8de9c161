package discovery

import (
	"math"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery/internal/fake"
)

// A fullDisk has an epoch, and cannot save another.
type fullDisk string

func (d fullDisk) Load() ([]byte, error) { return []byte(d), nil }
func (fullDisk) Save([]byte) error       { return syscall.ENOSPC }

func TestNextEpoch_needsRoomOnlyIfTheClockWasSetBack(t *testing.T) {
	t.Parallel()
	for last, want := range map[fullDisk]error{"1": nil, "9000000000000000000": syscall.ENOSPC} {
		if _, got := nextEpoch(time.Now(), last); got != want {
			t.Errorf("after the epoch %s: got %v, want %v", last, got, want)
		}
	}
}

func TestNextEpoch_failsAfterTheHighestEpoch(t *testing.T) {
	t.Parallel()
	if got, err := nextEpoch(time.Now(), &fake.Store{Data: strconv.AppendUint(nil, math.MaxUint64, 10)}); err == nil {
		t.Errorf("got the lower epoch %d, want an error", got)
	}
}
