package store

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func isOnDisk(s *Store, e *Entry) (is bool) {
	s.file.Load().view(func(tx *txn) { is = tx.get(e.ID(), false) != nil })
	return is
}

func TestWrite_S1_confirmsOnlyWhatIsOnDisk(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := open(t, Config{})
		limitDisk(s, small)
		for _, e := range fillDisk(t, s, 100<<10) {
			if !isOnDisk(s, e) {
				t.Fatal("a confirmed run is not in the file")
			}
		}
		again := ended("alice", 200<<10)
		for range 2 {
			if s.Write(t.Context(), []*Entry{again}) == nil {
				t.Error("a write to a full disk was confirmed")
			}
			s.Put([]*Entry{again}) // The second time, it waits in memory already.
		}
	})
}

func TestStore_S16_keepsTheLatestInMemoryWhileTheDiskIsFull(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		log := new(testkit.Log)
		s := open(t, Config{Logger: log.Logger()})
		repeated := ended("alice", 10)
		mustWrite(t, s, repeated)
		limitDisk(s, 1)
		entries := []*Entry{ended("alice", small)}
		s.Put([]*Entry{entries[0], repeated})
		for range maxWaiting/journal.MaxRecordResult + 4 {
			entries = append(entries, ended("alice", journal.MaxRecordResult))
			s.Put(entries[len(entries)-1:])
			if s.Write(t.Context(), nil) == nil {
				t.Fatal("a write was confirmed")
			}
		}
		pass(retryPause)
		first, last := entries[0], entries[len(entries)-1]
		status := s.Status()
		if status.Failure == nil || !status.IsFailing || status.Dropped == 0 || status.Lost != status.Dropped || s.Get(first.ID()) != nil || s.Get(last.ID()) == nil {
			t.Errorf("want the latest entries only; the status is %+v", status)
		}
		limitDisk(s, 0)
		pass(2 * retryPause)
		if !isOnDisk(s, last) {
			t.Error("what was in memory has not been written")
		}
		if text := log.String(); strings.Count(text, "history is not saved") != 1 || !strings.Contains(text, "saved again") {
			t.Errorf("the log has\n%s", text)
		}
		wantWarning(t, s, "could not be written")
		mustWrite(t, s, entries[:status.Dropped]...) // Their node repeats them.
		pass(expireEvery)
		wantProblem(t, s, "")
	})
}

func TestStore_S13_expiresOnAFullDisk(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := open(t, Config{Age: time.Minute})
		limitDisk(s, 2<<20) // Too small to lose entries for the disk's sake.
		old := fillDisk(t, s, 60<<10)
		pass(time.Minute / 2)
		if countKept(s, old) != len(old) {
			t.Errorf("%d of %d runs are left before their time", countKept(s, old), len(old))
		}
		pass(2 * time.Minute)
		mustWrite(t, s, ended("alice", 60<<10))
		if countKept(s, old) > 0 {
			t.Errorf("%d expired runs are left", countKept(s, old))
		}
	})
}

func TestLongStore_S13_fitsIntoADiskThatStaysFull(t *testing.T) {
	testkit.LongOrRace(t)
	for name, size := range map[string]int{"small results": 30 << 10, "large results": journal.MaxRecordResult} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				s := open(t, Config{})
				limitDisk(s, 14<<20)
				all := fill(t, s, 4<<20/size, func() *Entry { return ended("alice", size) })
				pass(expireEvery) // It makes its reserve.
				all = append(all, fillDisk(t, s, size)...)
				pass(fullGrace / 2)
				if s.Get(all[0].ID()).Record.Result == nil {
					t.Error("a moment without room has cost a result")
				}
				pass(fullGrace)
				for range 16 << 20 / size {
					all = append(all, ended("alice", size))
					s.Put(all[len(all)-1:])
					pass(100 * time.Millisecond)
				}
				pass(10 * retryPause)
				if last := all[len(all)-1]; countKept(s, all) != len(all) || !isOnDisk(s, last) || s.Get(last.ID()).Record.Result == nil {
					t.Errorf("%d of %d runs are kept, with the status %+v", countKept(s, all), len(all), s.Status())
				}
				wantFault(t, s, "make room on its disk")
				limitDisk(s, 0)
				pass(2 * expireEvery)
				wantProblem(t, s, "")
			})
		})
	}
}

func TestShrink_S13_knowsAFullDiskFromTextOnly(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := open(t, Config{})
		limitDisk(s, 1<<20)
		tries := 0
		_, err := s.file.Load().shrink(func(*txn, *budget) error {
			if tries++; tries == 1 {
				return errors.New("file resize error: no space left on device")
			}
			return nil
		})
		if err != nil {
			t.Errorf("it has tried no smaller transaction: %v", err)
		}
	})
}
