package store

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

const year = 365 * 24 * time.Hour

// A skew is a wall clock that is wrong by its value.
type skew struct{ atomic.Int64 }

func (s *skew) now() time.Time { return time.Now().Add(time.Duration(s.Load())) }

func TestStore_S17_outlivesAWrongClock(t *testing.T) {
	for _, by := range []time.Duration{year, 25 * time.Hour, -year, -25 * time.Hour} {
		for _, how := range []string{"at a start", "while it runs", "when the file is made"} {
			t.Run(fmt.Sprint(by, " ", how), func(t *testing.T) {
				inBubble(t, func(t *testing.T) {
					var wall skew
					if how == "when the file is made" {
						wall.Store(int64(by))
					}
					cfg, begun := Config{Dir: t.TempDir(), Age: 10 * time.Minute, Wall: wall.now}, time.Now()
					s := open(t, cfg)
					var runs, claims []*Entry
					for _, now := range []time.Duration{by, 0, 0} {
						run := ended("alice", 10)
						runs, claims = append(runs, run), append(claims, claimOf(ended("alice", 0)))
						mustWrite(t, s, run, claims[len(claims)-1])
						if how != "while it runs" {
							check(t, s.Close())
						}
						wall.Store(int64(now))
						if how != "while it runs" {
							s = open(t, cfg)
						}
						pass(2 * expireEvery)
					}
					for _, c := range claims {
						if len(s.WithKey(c.Claim.Key)) != 1 {
							t.Error("a key has ended")
						}
					}
					if status := s.Status(); countKept(s, runs) != len(runs) || status.Oldest.Sub(begun).Abs() > time.Second || status.Problem != nil {
						t.Errorf("%d of %d runs are kept, with the status %+v", countKept(s, runs), len(runs), status)
					}
					pass(cfg.Age)
					if countKept(s, runs) > 0 {
						t.Error("the runs do not expire")
					}
				})
			})
		}
	}
}

func TestStore_S17_ignoresTheClocksOfNodes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := open(t, Config{Age: time.Hour})
		var runs []*Entry
		for _, at := range []time.Time{time.Now().Add(year), time.Now().Add(-year)} {
			run := reported(journal.Run{ID: idAt(at), State: journal.RunOK, Ended: at})
			run.Record.Key, runs = journal.Hash{1}, append(runs, run)
		}
		mustWrite(t, s, runs...)
		pass(KeyAge - time.Minute)
		if len(s.WithKey(journal.Hash{1})) != 2 {
			t.Error("a key has ended early")
		}
		pass(3 * time.Minute)
		if countKept(s, runs) > 0 {
			t.Error("a run has not expired")
		}
	})
}

func TestStore_S18_countsAShortPauseForRecordsOnly(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		cfg := Config{Dir: t.TempDir(), Age: 30 * time.Hour} // Pauses of up to an hour count.
		s, run := open(t, cfg), ended("alice", 10)
		claim := claimOf(ended("alice", 0))
		mustWrite(t, s, run, claim)
		pass(time.Second)
		for range 31 {
			if s.Get(run.ID()) == nil {
				t.Fatal("the run has expired early")
			}
			check(t, s.Close())
			pass(59 * time.Minute)
			s = open(t, cfg)
			pass(time.Second)
		}
		if s.Get(run.ID()) != nil || len(s.WithKey(claim.Claim.Key)) != 1 {
			t.Errorf("the run is %v, and the claim %v", s.Get(run.ID()), s.Get(claim.ID()))
		}
	})
}

func TestClock_forgetsAJumpThatIsCorrected(t *testing.T) {
	t.Parallel()
	start := identity.Born(identity.New())
	for _, by := range []time.Duration{time.Minute, -time.Minute, year, -year} {
		c := clock{Now: firstMoment, Offset: start.UnixMilli() - int64(firstMoment)}
		c = c.advance(5000, start.Add(5*time.Second+by), time.Hour)
		if c = c.advance(5000, start.Add(10*time.Second), time.Hour); len(c.Jumps) > 0 || c.ago(10*time.Second) != firstMoment {
			t.Errorf("after a jump by %v and back, the clock is %+v", by, c)
		}
	}
}
