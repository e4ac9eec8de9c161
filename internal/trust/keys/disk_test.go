package keys

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestInTime_waitsOnceForADiskThatHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int32
		mended := make(chan struct{})
		f := &file[string]{source: source{path: "key"}, parse: func(text string) (string, error) { return text, nil }}
		f.source.read = func(string, int64) (string, error) {
			if reads.Add(1) == 1 {
				return "old", nil
			}
			<-mended
			return "new", nil
		}
		expect := func(want string, wantErr error, wait time.Duration) {
			t.Helper()
			time.Sleep(ReloadInterval)
			begun := time.Now()
			if got, err := f.get(); got != want || !errors.Is(err, wantErr) || time.Since(begun) != wait {
				t.Errorf("got %q, %v after %v", got, err, time.Since(begun))
			}
		}
		expect("old", nil, 0)
		expect("old", errDiskHangs, diskTimeout)
		expect("old", errDiskHangs, 0)
		close(mended)
		expect("new", nil, 0)
	})
}
