package store

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// The registrar of release 8bfb7bc has written the files with its name, shortly before this time. Never change them.
var written = time.Date(2026, 12, 26, 17, 0, 0, 0, time.UTC)

// openAt opens a store with data, whose wall clock begins at that time.
func openAt(t *testing.T, data []byte, at time.Time, cfg Config) *Store {
	var wall skew
	wall.Store(int64(time.Until(at)))
	cfg.Dir, cfg.Wall = t.TempDir(), wall.now
	check(t, os.WriteFile(filepath.Join(cfg.Dir, FileName), data, 0o600))
	return open(t, cfg)
}

func TestOpen_S20_readsTheFilesOfARelease(t *testing.T) {
	all := []string{"canceled", "failed", "long", "keyed"}
	for name, labels := range map[string][]string{
		"8bfb7bc":            slices.Concat([]string{"killed"}, all),
		"8bfb7bc-made-ahead": all, // It was made while the clock was 40 years ahead.
		"8bfb7bc-erased":     nil, // A later start with that clock has erased it, and it takes nothing new.
	} {
		for _, by := range []time.Duration{0, year, -year} {
			t.Run(fmt.Sprint(name, " ", by), func(t *testing.T) {
				inBubble(t, func(t *testing.T) {
					s := openAt(t, unpack(t, "testdata/"+name+".db.gz"), written.Add(by), Config{})
					pass(2 * expireEvery)
					var got []string
					runs, _ := s.Runs(journal.RunQuery{Limit: 10}, func(*Entry) bool { return true })
					for _, e := range runs {
						r := s.Get(e.ID()).Record
						got = append(got, r.Run.Label)
						if r.Args == nil || r.Run.Label == "long" && r.Output == nil ||
							r.Run.Label == "keyed" && len(s.WithKey(r.Key)) != 2 || r.Run.Label == "canceled" && len(s.Events(e.ID().String(), 1)) == 0 {
							t.Errorf("the run %s has lost a part", r.Run.Label)
						}
						if oldest := s.Status().Oldest; oldest.After(r.Run.Since) {
							t.Errorf("it claims to reach back only to %v", oldest)
						}
					}
					status := s.Status()
					if !slices.Equal(got, labels) || status.Problem != nil || status.Oldest.After(s.cfg.Wall()) || status.Reach > time.Hour {
						t.Errorf("it has %q, with the status %+v", got, status)
					}
					next := ended("alice", 10)
					mustWrite(t, s, next, aged(ended("alice", 10), time.Hour))
					if !isOnDisk(s, next) {
						t.Error("it takes no new run")
					}
					check(t, s.Close())
					s.cfg.Age = time.Minute
					s = open(t, s.cfg)
					pass(3 * time.Minute)
					if left, _ := list(s, journal.RunQuery{Limit: 10}); len(left) != min(len(labels), 1) {
						t.Errorf("%d runs have not expired; want only the one with a key", len(left))
					}
				})
			})
		}
	}
}

// asEarlierRelease changes a file as a release does that knows no moments and no slots.
func asEarlierRelease(t *testing.T, path string, entries []*Entry, gone ...*Entry) {
	db, err := bolt.Open(path, 0o600, &bolt.Options{NoSync: true})
	check(t, err)
	defer db.Close()
	check(t, db.Update(func(tx *bolt.Tx) error {
		old := &txn{Tx: tx, pages: mappedPages(tx)}
		for _, e := range entries {
			id := e.ID()
			change, err := old.logChange(old.header(id).change, id, e.Version())
			check(t, err)
			check(t, old.reindex(id, old.get(id, false).keywords(), e.keywords()))
			check(t, old.Bucket(bucketEntries).Put(id[:], append(header{change, e.Version()}.bytes(), sealWithCRC(e.withoutBody())...)))
			check(t, old.Bucket(bucketBodies).Put(id[:], sealWithCRC(body{Result: e.Record.Result})))
		}
		for _, e := range gone {
			id := e.ID()
			check(t, old.dropChange(old.header(id).change, id))
			check(t, old.Bucket(bucketBodies).Delete(id[:]))
			check(t, old.Bucket(bucketEntries).Delete(id[:]))
		}
		return nil
	}))
}

func TestOpen_S20_goesOnAfterAnEarlierReleaseHasWritten(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		cfg := Config{Dir: t.TempDir(), Age: time.Hour}
		s := open(t, cfg)
		run := queued("alice", 10)
		gone := queued("alice", 10)
		mustWrite(t, s, run, gone)
		check(t, s.Close())
		entries := []*Entry{ended("bob", 10), reported(journal.Run{ID: run.ID(), By: "alice", State: journal.RunOK, Ended: time.Now()})}
		asEarlierRelease(t, filepath.Join(cfg.Dir, FileName), entries, gone)
		s = open(t, cfg)
		pass(cfg.Age / 2)
		if countKept(s, entries) != 2 || s.Get(run.ID()).IsOpen() {
			t.Error("it lacks what that release has written")
		}
		pass(cfg.Age)
		if bytes := s.file.Load().snapshot().Bytes; countKept(s, entries) > 0 || bytes != [classes]int64{} {
			t.Errorf("%d runs have not expired, and it counts %v bytes", countKept(s, entries), bytes)
		}
	})
}

func TestLongOpen_S13_makesRoomInAFullFileOfAnEarlierRelease(t *testing.T) {
	testkit.LongOrRace(t)
	inBubble(t, func(t *testing.T) {
		cfg := Config{Dir: t.TempDir()}
		check(t, open(t, cfg).Close())
		var all []*Entry
		for i := range 1500 {
			e := ended("alice", 5<<10)
			e.Record.Run.ID, all = idAt(time.Now().Add(time.Duration(i-1500)*time.Millisecond)), append(all, e)
		}
		path := filepath.Join(cfg.Dir, FileName)
		for part := range slices.Chunk(all, 100) {
			asEarlierRelease(t, path, part)
		}
		// The disk must be full before the writer begins, so this test takes its place.
		s := &Store{cfg: open(t, Config{}).cfg, unwrittenByID: make(map[identity.UUID]unwrittenEntry)}
		f, err := s.openFile(cfg.Dir)
		check(t, err)
		defer f.close()
		s.file.Store(f)
		f.db.NoSync = true
		f.view(func(tx *txn) { f.db.MaxSize, f.db.AllocSize = int(tx.Size()), 0 })
		c := new(maintenance)
		defer c.stop()
		hasFailed := false
		for i := 0; f.snapshot().IsUncounted; i++ {
			_, err := s.stepMaintenance(t.Context(), f, c, nil)
			if i == 60 {
				t.Fatalf("it does not recover: %v", err)
			}
			pass(retryPause)
			if err != nil {
				hasFailed = true
			}
		}
		if n := countKept(s, all); n != len(all) || !hasFailed {
			t.Errorf("%d of %d runs are kept; the disk was full: %v", n, len(all), hasFailed)
		}
	})
}
