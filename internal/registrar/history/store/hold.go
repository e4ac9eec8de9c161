package store

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// HoldNote returns a note that tells the next dispatcher why runs were put on hold, and when. That dispatcher also
// holds the ticks of schedules up to this time, and deletes the note.
func HoldNote(cause queue.HoldCause, since time.Time) *Entry {
	return &Entry{Note: &Note{ID: identity.New(), Kind: NoteHold, Data: queue.Marshal(queue.Hold{Cause: cause, Since: since})}}
}

// IsNote reports whether e is a note of that kind, and is not deleted.
func (e *Entry) IsNote(kind NoteKind) bool {
	return e.Note != nil && e.Note.Kind == kind && !e.Released
}

// NeedsHoldNote reports whether e is state that only a dispatcher can put on hold, so that it needs a [HoldNote].
func (e *Entry) NeedsHoldNote() bool { return e.IsNote(NoteSchedule) || e.IsNote(NoteSegment) }

// AddHoldNote writes a [HoldNote] if the file needs one. The file must not be in a Raft group, because the write
// bypasses the log.
func (s *Store) AddHoldNote(ctx context.Context, cause queue.HoldCause) error {
	if needs, err := s.hasNote(ctx, (*Entry).NeedsHoldNote); err != nil || !needs {
		return err
	}
	return s.Write(ctx, []*Entry{HoldNote(cause, time.Now())})
}

// HasHoldNote reports whether the file has a [HoldNote] that no dispatcher has read yet.
func (s *Store) HasHoldNote(ctx context.Context) (bool, error) {
	return s.hasNote(ctx, func(e *Entry) bool { return e.IsNote(NoteHold) })
}

func (s *Store) hasNote(ctx context.Context, matches func(*Entry) bool) (has bool, err error) {
	err = s.each(ctx, s.File(), byNote, func(e *Entry) error {
		has = has || matches(e)
		return nil
	})
	return has, err
}
