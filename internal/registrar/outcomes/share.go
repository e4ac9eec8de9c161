package outcomes

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

const (
	shareEvery   = 2 * time.Second
	shareTimeout = 8 * time.Second
	// recentAge is how long a registrar goes on merging an end into the note. Another one may store an earlier failure late.
	recentAge = time.Minute
)

// noteID is the id of the note with the streaks.
var noteID = identity.UUID{9: 's', 't', 'r', 'e', 'a', 'k', 's'}

// A Store keeps the note that all registrars share.
type Store interface {
	Get(ctx context.Context, ids []identity.UUID, whole bool) ([]*store.Entry, error)
	Write(ctx context.Context, entries []*store.Entry) error
}

// Share keeps merging what m has seen into s, until ctx is done. While no runs end, it leaves s alone.
func (m *Meter) Share(ctx context.Context, s Store) {
	for sleep.For(ctx, shareEvery) == nil {
		m.share(ctx, s)
	}
}

// Flush stores the ends that s may still lack.
func (m *Meter) Flush(ctx context.Context, s Store) {
	m.mu.Lock()
	isShared := m.shared == m.lastTime
	m.mu.Unlock()
	if !isShared {
		m.share(ctx, s)
	}
}

// share merges once. Of two writes with one revision only the first counts, so m forgets an end only when a read shows
// that the note needs no change. After an error, the next call tries again, and the status of the store says what is wrong.
func (m *Meter) share(ctx context.Context, s Store) {
	now := time.Now()
	m.mu.Lock()
	seen, until := maps.Clone(m.recent), m.lastTime
	m.mu.Unlock()
	if len(seen) == 0 {
		return
	}
	ctx, stop := context.WithTimeout(ctx, shareTimeout)
	defer stop()
	stored, revision, err := read(ctx, s)
	if err != nil {
		return
	}
	merged := merge(stored, seen, now)
	data := queue.Marshal(merged)
	if len(stored)+len(merged) > 0 && !bytes.Equal(data, queue.Marshal(stored)) {
		_ = s.Write(ctx, []*store.Entry{{Note: &store.Note{ID: noteID, Kind: store.NoteStreaks, Revision: revision + 1, Data: data, Changed: now}}})
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.shared = until
	maps.DeleteFunc(m.recent, func(_ Function, one streak) bool { return now.Sub(time.Unix(0, one.latest())).Abs() > recentAge })
}

// read returns the stored streaks and their revision. A damaged note has none.
func read(ctx context.Context, s Store) (stored []streak, revision uint32, _ error) {
	entries, err := s.Get(ctx, []identity.UUID{noteID}, true /* with bodies */)
	if err != nil || entries[0] == nil {
		return nil, 0, err
	}
	note := entries[0].Note
	if note == nil {
		return nil, 0, errors.New("another entry has the id of the note about failing functions")
	}
	if queue.Unmarshal(note.Data, &stored) != nil {
		stored = nil
	}
	return stored, note.Revision, nil
}

// Failing returns the functions of the cluster whose last three runs have failed, the last one within about a day.
func Failing(ctx context.Context, s Store) (failing []Function, _ error) {
	stored, _, err := read(ctx, s)
	now := time.Now()
	for _, one := range stored {
		if one.current(now).keepsFailing(now) {
			failing = append(failing, one.Function)
		}
	}
	return failing, err
}
