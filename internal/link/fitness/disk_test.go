package fitness

import (
	"errors"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
)

func TestDisk_reportsAHangOrAFailureUntilItEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		results := make(chan error)
		d := &Disk{probe: func() error { return <-results }}
		defer d.Close()
		defer close(results)
		for result, want := range map[error]error{syscall.EIO: syscall.EIO, syscall.ENOSPC: nil, nil: nil} {
			for range probeRounds + hangRounds {
				_ = d.Check()
			}
			if err := d.Check(); !errors.Is(err, errDiskHangs) {
				t.Errorf("while the probe hangs: %v", err)
			}
			results <- result
			synctest.Wait()
			if err := d.Check(); !errors.Is(err, want) {
				t.Errorf("after a probe with %v: %v", result, err)
			}
		}
	})
}

func TestDisk_leavesNoFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	err := NewDisk(dir).probe()
	if files, _ := os.ReadDir(dir); err != nil || len(files) > 0 {
		t.Errorf("the probe leaves %v, and ends with %v", files, err)
	}
}
