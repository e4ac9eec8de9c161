package runs

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/job/queue"
)

func TestAwaitKey_W3_repeatsOnlyWhileTheKeyIsBusy(t *testing.T) {
	t.Parallel()
	for busyFor, want := range map[time.Duration]error{0: ErrKeyReused, keyTimeout / 2: ErrKeyReused, 2 * keyTimeout: ErrKeyBusy} {
		synctest.Test(t, func(t *testing.T) {
			begun, answers := time.Now(), 0
			err := awaitKey(t.Context(), func() error {
				if time.Since(begun) < busyFor {
					return ErrKeyBusy
				}
				answers++
				return ErrKeyReused
			})
			if !errors.Is(err, want) || answers > 1 {
				t.Errorf("with a key that is busy for %v, got %v after %d answers, want %v", busyFor, err, answers, want)
			}
		})
	}
}

func TestExplainRefusal_givesTheErrorsOfKeys(t *testing.T) {
	t.Parallel()
	for refusal, want := range map[queue.Refusal]error{
		queue.KeyReused: ErrKeyReused, queue.Starting: ErrKeyBusy, queue.Repeated: ErrKeyBusy,
		queue.KeyClaimed: ErrKeyInDoubt, queue.NoRoomForKey: ErrKeyRefused,
	} {
		if err := explainRefusal(&queue.RefusedError{Refusal: refusal}); !errors.Is(err, want) {
			t.Errorf("the refusal %v gives %v, want %v", refusal, err, want)
		}
	}
}
