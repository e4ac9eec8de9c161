package store

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestFailure_ofTheDiskEndsOnlyWithACommit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := open(t, Config{Dir: t.TempDir()})
		synctest.Wait()
		s.enqueue(nil, write{apply: func(*txn) error { return syscall.EIO }})
		synctest.Wait()
		if err := s.Failure(); !errors.Is(err, syscall.EIO) {
			t.Fatalf("the failure is %v", err)
		}
		before := s.file.Load().snapshot().Tx
		time.Sleep(retryPause)
		synctest.Wait()
		if after := s.file.Load().snapshot().Tx; after == before || s.Failure() != nil {
			t.Errorf("after %d commits, the failure is %v", after-before, s.Failure())
		}
	})
}
