package store

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

func batchOf(n int) (entries []*Entry) {
	batch := identity.New()
	for range n {
		e := ended("alice", 1)
		e.Record.Run.Batch = batch
		entries = append(entries, e)
	}
	return entries
}

// wantTally checks that s has so many runs in batches: now, and in one tally when it has done its maintenance.
func wantTally(t *testing.T, s *Store, want int) {
	t.Helper()
	for _, isSettled := range []bool{false, true} {
		sum, parts := 0, 0
		check(t, s.Tallies(queue.TallyQuery{}, func(t *queue.Tally) { sum += t.Runs; parts++ }))
		if sum != want || isSettled && parts != min(want, 1) {
			t.Fatalf("it counts %d runs in %d parts, want %d", sum, parts, want)
		}
		pass(time.Second)
	}
}

func TestTallies_S20_countWhatAnEarlierReleaseHasWritten(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		cfg, all := Config{Dir: t.TempDir()}, batchOf(maxWrites+20)
		s := open(t, cfg)
		mustWrite(t, s, all[1:10]...)
		check(t, s.Close())
		asEarlierRelease(t, filepath.Join(cfg.Dir, FileName), all[10:], all[1])
		s = open(t, cfg)
		mustWrite(t, s, all[0])
		wantTally(t, s, len(all)-1)
	})
}

func TestTallies_S2_expireWithTheRunsAndTheSize(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, all := open(t, Config{Age: time.Hour}), batchOf(3)
		size := &Entry{Note: &Note{ID: queue.SizeID(identity.New(), "alice"), Kind: NoteSize}}
		mustWrite(t, s, all[0], aged(all[1], 50*time.Minute), all[2], size)
		wantTally(t, s, 3)
		for _, want := range []int{2, 0} {
			pass(40 * time.Minute)
			wantTally(t, s, want)
			if isKept := s.Get(size.ID()) != nil; isKept != (want > 0) {
				t.Errorf("with %d runs, the size is kept: %t", want, isKept)
			}
		}
	})
}

func TestTallies_S16_areMadeAnewAfterDamage(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, all := open(t, Config{}), batchOf(3)
		mustWrite(t, s, all...)
		spoil := func(name []byte) {
			check(t, s.writeAndApply(t.Context(), nil, func(t *txn) error { return t.Bucket(name).Put(t.keys(name, nil)[0], []byte("damage")) }))
		}
		spoil(bucketEntries)
		mustWrite(t, s, all...)
		wantTally(t, s, 3)
		spoil(bucketTallies)
		if s.Tallies(queue.TallyQuery{}, func(*queue.Tally) {}) == nil {
			t.Error("a damaged tally is left out in silence")
		}
		pass(time.Second)
		wantTally(t, s, 3)
	})
}

func TestTallies_andTheSizeAreRestored(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := open(t, Config{Dir: t.TempDir()})
		size := &Entry{Note: &Note{ID: queue.SizeID(identity.New(), "alice"), Kind: NoteSize}}
		mustWrite(t, s, append(batchOf(3), size)...)
		dir, _ := restoredDir(t, backupOf(t, s))
		s = open(t, Config{Dir: dir})
		wantTally(t, s, 3)
		if s.Get(size.ID()) == nil {
			t.Error("the size is lost")
		}
	})
}
