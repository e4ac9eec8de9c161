package store

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/link/finding/findingtest"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// small is a limit that tests reach quickly.
const small = 1 << 20

// ended returns a run that has just succeeded, with a result of that size.
func ended(by string, size int) *Entry {
	e := reported(journal.Run{ID: idAt(time.Now()), By: by, State: journal.RunOK, Ended: time.Now()})
	e.Record.Result = bytes.Repeat([]byte("1"), size)
	return e
}

func queued(by string, size int) *Entry {
	e := reported(journal.Run{ID: idAt(time.Now()), By: by, State: journal.RunQueued})
	e.Record.Args = bytes.Repeat([]byte("1"), size)
	return e
}

// claimOf returns the claim of a new key for a run.
func claimOf(run *Entry) *Entry {
	c := &journal.Claim{Run: run.ID(), Attempt: idAt(time.Now()), Owner: run.Record.Run.By}
	copy(c.Key[:], c.Attempt[:])
	return &Entry{Claim: c}
}

func canceledBy(who identity.ActorID, why string) *Entry {
	actor := identity.ActorID{Name: "job", UUID: identity.New(), Node: nodeA}
	seq := native.Uint64(actor.UUID[8:])
	return &Entry{Node: nodeA, Event: &journal.Event{Seq: seq, Kind: journal.ActorCanceled, Time: time.Now(), Actor: actor, Canceller: who, Reason: why, Wave: identity.New()}}
}

func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// fill writes n entries, a few in each millisecond, and lets the store settle.
func fill(t *testing.T, s *Store, n int, next func() *Entry) (all []*Entry) {
	t.Helper()
	for len(all) < n {
		from := len(all)
		for size := 0; len(all) < min(n, from+50) && size < 64<<10; size += all[len(all)-1].Size() {
			all = append(all, next())
		}
		mustWrite(t, s, all[from:]...)
		pass(time.Millisecond)
	}
	return all
}

// countKept returns how many of the entries s has.
func countKept(s *Store, entries []*Entry) (n int) {
	for _, e := range entries {
		if s.Head(e.ID()) != nil {
			n++
		}
	}
	return n
}

// inBubble runs test in parallel with others, and in virtual time.
func inBubble(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	synctest.Test(t, test)
}

func TestNotSaved_hasTheFindingsOfItsText(t *testing.T) {
	t.Parallel()
	var s Status
	s.AddFault(notSaved(&os.PathError{Op: "write", Path: "a", Err: os.ErrPermission}))
	s.AddFault(notSaved(errors.New("file resize error: no space left on device")))
	findingtest.Check(t, s.Problem, finding.Unwritten, finding.File)
}

func wantProblem(t *testing.T, s *Store, text string) {
	t.Helper()
	if p := s.Status().Problem; (p == nil) != (text == "") || p != nil && !strings.Contains(p.Error(), text) {
		t.Errorf("the problem is %v, want %q", p, text)
	}
}

func wantFault(t *testing.T, s *Store, text string) {
	t.Helper()
	wantProblem(t, s, text)
	if s.Status().IsWarning {
		t.Errorf("%q is a warning, want a fault", text)
	}
}

func wantWarning(t *testing.T, s *Store, text string) {
	t.Helper()
	wantProblem(t, s, text)
	if status := s.Status(); !status.IsWarning {
		t.Errorf("%q is a fault, want a warning", status.Problem)
	}
}

func TestStatus_aWarningHidesNoFault(t *testing.T) {
	t.Parallel()
	var s Status
	s.AddWarning(errors.New("a"))
	s.AddFault(errors.New("b"))
	s.AddWarning(errors.New("c"))
	if want := "a; also, b; also, c"; s.IsWarning || s.Problem.Error() != want {
		t.Errorf("got %+v, want the fault %q", s, want)
	}
}

func TestStore_S3_keepsWhatIsOpen(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := open(t, Config{Size: small, Age: time.Hour})
		kept := []*Entry{queued("", 10), keptCancel()}
		mustWrite(t, s, kept...)
		fill(t, s, 2000, func() *Entry { return ended("", 0) })
		pass(2 * KeyAge)
		if countKept(s, kept) != 2 {
			t.Errorf("the run is %v, and the cancel %v", s.Get(kept[0].ID()), s.Get(kept[1].ID()))
		}
	})
}

func TestLongStore_S4_keepsAKeyForItsTime(t *testing.T) {
	testkit.LongOrRace(t)
	for name, isClaimFirst := range map[string]bool{"the claim comes first": true, "the record comes first": false} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				s := open(t, Config{Size: small, Age: time.Hour})
				run := queued("alice", 10) // Its record does not name the key, as in a node's list.
				claim, alone := claimOf(run), claimOf(queued("alice", 0))
				if isClaimFirst {
					mustWrite(t, s, claim)
				}
				mustWrite(t, s, run, claim, alone)
				wantHolders := func(when string, ofRun, ofNone int) {
					t.Helper()
					fill(t, s, 1200, func() *Entry { return ended("alice", 0) })
					if a, b := len(s.WithKey(claim.Claim.Key)), len(s.WithKey(alone.Claim.Key)); a != ofRun || b != ofNone {
						t.Errorf("%s, %d and %d entries hold the keys, want %d and %d", when, a, b, ofRun, ofNone)
					}
				}
				pass(KeyAge - time.Minute)
				wantHolders("within a day", 2, 1)
				pass(2 * time.Hour)
				wantHolders("while the run is open", 1, 0)
				mustWrite(t, s, reported(journal.Run{ID: run.ID(), By: "alice", State: journal.RunOK, Ended: time.Now()}))
				pass(KeyAge - time.Minute)
				wantHolders("within a day of its end", 1, 0)
				pass(3 * time.Minute)
				wantHolders("after that", 0, 0)
				if countKept(s, []*Entry{run, claim, alone}) > 0 {
					t.Error("entries have outlasted both their key and their age")
				}
			})
		})
	}
}

func TestAdmitsKey_S5_givesKeysAShare(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := open(t, Config{Size: small})
		var claims []*Entry
		for c := claimOf(queued("red", 0)); s.AdmitsKey(c.Claim.Owner) == nil; c = claimOf(queued("red", 0)) {
			if claims = append(claims, c); len(claims) > small/overhead {
				t.Fatal("keys take the whole size")
			}
			mustWrite(t, s, c)
		}
		if err := s.AdmitsKey("blue"); err != nil {
			t.Errorf("the keys of red leave no room for the first of blue: %v", err)
		}
		wantFault(t, s, "no room for more keys")
		if countKept(s, claims) != len(claims) || s.Status().Bytes > small {
			t.Errorf("%d of %d keys are kept in %d bytes", countKept(s, claims), len(claims), s.Status().Bytes)
		}
		pass(KeyAge + 2*expireEvery)
		check(t, s.AdmitsKey("red"))
		wantProblem(t, s, "")
	})
}

func TestStore_S6_removesRoutineEndsFirst(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := open(t, Config{Size: small})
		node := identity.ActorID{Name: nodeA.Name, UUID: nodeA.UUID, Node: nodeA}
		// They take more room than is left for the routine ends.
		cancels := fill(t, s, 800, func() *Entry {
			return canceledBy(identity.ActorID{Name: "alice", UUID: identity.New()}, "we need the machine")
		})
		ends := fill(t, s, 3000, func() *Entry { return canceledBy(node, "it was idle") })
		if a, b := countKept(s, cancels), countKept(s, ends); a != len(cancels) || b > len(ends)/2 {
			t.Errorf("%d of %d cancels are kept, and %d of %d routine ends", a, len(cancels), b, len(ends))
		}
		wantProblem(t, s, "")
	})
}

func TestPut_S6_leavesOutRoutineEndsWhileTheDiskIsSlow(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := open(t, Config{})
		release := stall(s)
		node := identity.ActorID{Name: nodeA.Name, UUID: nodeA.UUID, Node: nodeA}
		for size := 0; size <= maxQueued; {
			e := canceledBy(node, "it was idle")
			s.Put([]*Entry{e})
			size += e.Size()
		}
		cancel := canceledBy(identity.ActorID{Name: "alice", UUID: identity.New()}, "we need the machine")
		s.Put([]*Entry{cancel})
		close(release)
		synctest.Wait()
		if !isOnDisk(s, cancel) {
			t.Error("routine ends have displaced a cancel")
		}
		wantProblem(t, s, "")
	})
}

func TestStore_S7_takesFromTheOwnerWhoUsesMost(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := open(t, Config{Size: small})
		few := map[string]*Entry{"blue": ended("blue", 20<<10), "green": ended("green", 20<<10), "white": ended("white", 20<<10)}
		for _, e := range few {
			mustWrite(t, s, e)
		}
		fill(t, s, 100, func() *Entry { return ended("red", 30<<10) })
		fill(t, s, 2000, func() *Entry { return ended("red/"+identity.New().String(), 0) })
		for name, e := range few {
			if got := s.Get(e.ID()); got == nil || got.Record.Result == nil {
				t.Errorf("%s has lost its run or its result", name)
			}
		}
	})
}

func TestStore_S8_removesOutputBeforeRecords(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := open(t, Config{Size: small})
		all := fill(t, s, 150, func() *Entry {
			e := ended("alice", 20<<10)
			e.Record.Output, e.Record.Frames = []journal.RunFrame{{Kind: 2, Data: []byte("x")}}, 1
			return e
		})
		if n, status := countKept(s, all), s.Status(); n != len(all) || status.Bytes > small || status.Short {
			t.Fatalf("%d of %d records are kept, with the status %+v", n, len(all), status)
		}
		if r := s.Get(all[0].ID()).Record; r.Result != nil || r.Output != nil || !r.NoResult || !r.NoArgs || r.Frames != 1 {
			t.Errorf("the oldest record does not say what it has lost: %+v", r)
		}
		if r := s.Get(all[130].ID()).Record; r.Result == nil || r.NoResult {
			t.Error("a recent result is gone")
		}
		s.file.Load().view(func(tx *txn) {
			// Three times the limit was written. Gaps between large values make the file longer than what it uses, and
			// bbolt picks among free pages at random.
			if tx.Size() > 2*small {
				t.Errorf("the file has %d bytes", tx.Size())
			}
		})
	})
}

func TestStore_S9_leavesRoomBesideALongQueue(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := open(t, Config{Size: small})
		run := ended("alice", 1000)
		mustWrite(t, s, run)
		queue := fill(t, s, 2500, func() *Entry { return queued("alice", 0) })
		if got := s.Get(run.ID()); got == nil || got.Record.Result == nil || countKept(s, queue) != len(queue) {
			t.Errorf("the ended run is %+v, and %d of %d queued ones are kept", got, countKept(s, queue), len(queue))
		}
		wantWarning(t, s, "larger than its limit")
	})
}

func TestLongStore_S10_takesNoCopyOfWhatItHasRemoved(t *testing.T) {
	testkit.LongOrRace(t)
	inBubble(t, func(t *testing.T) {
		s, large := open(t, Config{Size: small}), open(t, Config{})
		both := func(size int) func() *Entry {
			return func() *Entry { e := ended("alice", size); large.Put([]*Entry{e}); return e }
		}
		all := fill(t, s, 2000, both(100))
		_, end, _ := s.Changes(0, len(all))
		gone := len(all) - countKept(s, all)
		for _, e := range all[:gone] {
			mustWrite(t, s, large.Get(e.ID()))
		}
		if again, _, _ := s.Changes(end, 1); gone == 0 || len(again) > 0 {
			t.Errorf("of %d removed runs, it has taken back %v", gone, again)
		}
		keyed, other := aged(ended("alice", 100), time.Hour), aged(ended("bob", 100), time.Hour)
		keyed.Record.Key = journal.Hash{1}
		mustWrite(t, s, keyed, other)
		if countKept(s, []*Entry{keyed, other}) != 2 {
			t.Error("it has refused the copy of a key, or of another owner's run")
		}
	})
}

func TestStatus_S11_saysHowFarBackEachOwnerReaches(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, begun := open(t, Config{Size: small, Age: time.Hour}), time.Now()
		mustWrite(t, s, ended("blue", 0))
		all := fill(t, s, 2000, func() *Entry { return ended("red", 0) })
		status := s.Status()
		ofRed, _ := s.Covers(journal.RunQuery{By: "red/x"})
		ofBlue, _ := s.Covers(journal.RunQuery{By: "blue"})
		if !ofRed.Equal(status.Oldest) || !ofBlue.Equal(begun) {
			t.Errorf("it reaches back to %v, for red to %v, and for blue to %v", status.Oldest, ofRed, ofBlue)
		}
		for _, e := range all {
			if at := e.Record.Run.Ended; s.Get(e.ID()) == nil && !at.Before(status.Oldest) || s.Get(e.ID()) != nil && status.Oldest.Sub(at) > time.Millisecond {
				t.Fatalf("it claims to reach back to %v, and the run of %v is %v", status.Oldest, at, s.Get(e.ID()))
			}
		}
		wantWarning(t, s, "raise --history-size")
		if !status.Short || int(status.Evicted) != len(all)-countKept(s, all) {
			t.Errorf("with %d of %d runs, the status is %+v", countKept(s, all), len(all), status)
		}
		pass(time.Hour + time.Minute)
		wantProblem(t, s, "")
	})
}

func TestOpen_S12_countsOnlyPagesInUse(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		cfg := Config{Dir: t.TempDir(), Age: time.Minute}
		s := open(t, cfg)
		fill(t, s, 8, func() *Entry { return ended("alice", 400<<10) })
		pass(3 * time.Minute)
		recent := fill(t, s, 500, func() *Entry { return ended("alice", 10) })
		check(t, s.Close())
		// The store writes as soon as it has opened, and that corrects bbolt's own sum.
		f, err := (&Store{cfg: s.cfg}).openFile(cfg.Dir)
		check(t, err)
		f.view(func(tx *txn) {
			if used := f.used(tx); used > small || tx.Size() < 3*small {
				t.Errorf("%d of %d bytes count as used", used, tx.Size())
			}
		})
		check(t, f.close())
		cfg.Size = 2 * small
		s = open(t, cfg)
		pass(time.Second)
		if countKept(s, recent) != len(recent) {
			t.Errorf("%d of %d runs have survived the restart", countKept(s, recent), len(recent))
		}
	})
}

// limitDisk lets the file of s grow to that size only; zero lifts the limit.
func limitDisk(s *Store, size int) {
	synctest.Wait()
	s.mu.Lock() // The writer takes this lock before it uses the file again.
	defer s.mu.Unlock()
	db := s.file.Load().db
	db.MaxSize, db.AllocSize = size, 0
}

// fillDisk writes runs until that fails, and returns those that were confirmed.
func fillDisk(t *testing.T, s *Store, size int) (confirmed []*Entry) {
	for {
		e := ended("alice", size)
		if err := s.Write(t.Context(), []*Entry{e}); errors.Is(err, ErrNotSaved) {
			return confirmed
		}
		if confirmed = append(confirmed, e); len(confirmed)*size > 64<<20 {
			t.Fatal("all writes are confirmed")
		}
	}
}
