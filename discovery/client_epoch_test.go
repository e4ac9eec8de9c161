package discovery

import (
	"syscall"
	"testing"
	"time"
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
