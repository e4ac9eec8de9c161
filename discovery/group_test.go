package discovery

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// An unheardList is a memberlist whose other members leave at the same time.
type unheardList struct{ memberList }

func (unheardList) Shutdown() error { return nil }

func (unheardList) Leave(timeout time.Duration) error {
	time.Sleep(timeout)
	return errors.New("nobody has heard it")
}

func TestGroup_leavesInTimeIfNobodyHearsIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := &group{list: unheardList{}, cancelDials: func() {}}
		defer g.leaving.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), leaveTimeout-time.Millisecond)
		defer cancel()
		if err := g.leave(ctx); err != nil {
			t.Error(err)
		}
	})
}
