package machine

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestAwaitFirstStart_waitsOnlyForANewDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		for path, want := range map[string]time.Duration{dir: time.Second, filepath.Join(dir, "missing"): 0} {
			begun := time.Now()
			awaitFirstStart(t.Context(), path, time.Second)
			if got := time.Since(begun); got != want {
				t.Errorf("it waits %v for %s, want %v", got, path, want)
			}
		}
	})
}
