package process

import (
	"os"
	"slices"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

// AddDeadline has the shim kill the tree at a moment, unless the deadline with that id is extended or removed before.
// It returns when the shim has the deadline, or the program has ended, so [Tree.Stop] ends the wait. The error is
// [ErrExpired], which leaves the tree as it is, or [os.ErrProcessDone].
func (t *Tree) AddDeadline(id uint64, at Instant) error {
	t.adding.Lock()
	defer t.adding.Unlock()
	t.order(shim.DeadlineOrder{Kind: shim.Add, ID: id, At: int64(at)}.Encode()...)
	select {
	case isAdded := <-t.added:
		if !isAdded {
			return ErrExpired
		}
		return nil
	case <-t.exited:
		return os.ErrProcessDone
	}
}

// ExtendDeadline moves a deadline to a later moment. It does nothing for an earlier one, or for an unknown id.
func (t *Tree) ExtendDeadline(id uint64, at Instant) {
	t.sendLone()
	t.order(shim.DeadlineOrder{Kind: shim.Extend, ID: id, At: int64(at)}.Encode()...)
}

// HasExpired reports whether the tree is done, and its program was killed at the deadline with that id.
func (t *Tree) HasExpired(id uint64) bool {
	return t.Exit().Expired && slices.Contains(t.expired, uint32(id))
}

// RemoveDeadline removes a deadline, if the tree has it.
func (t *Tree) RemoveDeadline(id uint64) {
	if !t.removeLone(id) {
		t.order(shim.DeadlineOrder{Kind: shim.Remove, ID: id}.Encode()...)
	}
}
