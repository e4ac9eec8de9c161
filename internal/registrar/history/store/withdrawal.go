package store

import (
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A run that bypasses the queue is stored before its actor takes it. If the actor refuses, the run must leave no record.
// Removing its entry would let an older copy come back, so a note with the same id and a higher version replaces it.

// revisionsPerMove converts the field Moves of a run into the revision of a note with about the same [Entry.Version].
const revisionsPerMove = 1 << 7

// Withdrawal returns the entry that replaces r, which its node has returned.
func Withdrawal(r *journal.Run) *Entry {
	revision := uint32(r.Moves+queue.ReturnVersionStep) * revisionsPerMove
	return &Entry{Note: &Note{ID: r.ID, Kind: NoteWithdrawal, Owner: r.By, Revision: revision}, Released: true}
}

// IsWithdrawal reports whether e, which may be nil, is from [Withdrawal]. Its id is free.
func (e *Entry) IsWithdrawal() bool { return e != nil && e.hasKind(NoteWithdrawal) }

// FirstMoves returns the field Moves with which a new run replaces e, which is nil or a withdrawal.
func (e *Entry) FirstMoves() int {
	if e == nil {
		return 0
	}
	return int(e.Note.Revision / revisionsPerMove)
}

// isWithdrawalOf reports whether one of the entries is a run, and the other a withdrawal.
func isWithdrawalOf(old, next *Entry) bool {
	if old.Record != nil {
		return next.IsWithdrawal()
	}
	return next.Record != nil && old.IsWithdrawal()
}

// followsWithdrawal reports whether next is a later run than old, and so inherits nothing from it. One commit or one
// transaction may have both the withdrawal and that run, and then stores only the run.
func followsWithdrawal(old, next *Entry) bool {
	if old.Record == nil || next.Record == nil {
		return false
	}
	was := &old.Record.Run
	return !was.Stored && old.IsAssigned() && next.Record.Run.Moves >= was.Moves+queue.ReturnVersionStep
}
