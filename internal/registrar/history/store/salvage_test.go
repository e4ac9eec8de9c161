package store

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// without returns the file with zeros in place of the first page of a bucket.
func (m image) without(name []byte) []byte {
	data, _, g := m.root(name)
	clear(g[:pageHeader])
	return data
}

func TestSalvage_S16_countsRunsWithoutTheirBodiesUntilTheyAreMended(t *testing.T) {
	m := newImage(t)
	inBubble(t, func(t *testing.T) {
		s, _, _ := openWith(t, m.without(bucketBodies))
		for range 2 {
			pass(time.Second)
			if len(s.Missing(1000)) != len(m.runs) || !s.Status().IsFailing || countKept(s, m.runs) != len(m.runs) {
				t.Fatalf("%d runs are missing, and the status is %+v", len(s.Missing(1000)), s.Status())
			}
			check(t, s.Close())
			s = open(t, s.cfg)
		}
		for _, e := range m.runs {
			s.Put([]*Entry{aged(e, time.Second)})
		}
		pass(time.Second)
		for _, e := range m.runs {
			if r := s.Get(e.ID()).Record; r.Result == nil || r.NoResult {
				t.Fatalf("its copy has not mended %+v", r)
			}
		}
		wantProblem(t, s, "")
	})
}

func TestOpen_S15_salvagesAfterAStopBeforeTheNewFile(t *testing.T) {
	m := newImage(t)
	for name, leave := range map[string]func(path string) error{
		"no file":       func(string) error { return nil },
		"an empty file": func(path string) error { return os.WriteFile(path, nil, 0o600) },
		"no buckets":    func(path string) error { return must.Get(bolt.Open(path, 0o600, nil)).Close() },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				dir := t.TempDir()
				check(t, os.WriteFile(filepath.Join(dir, damagedName), m.withCycle(bucketEntries, 0.5), 0o600))
				check(t, leave(filepath.Join(dir, FileName)))
				s := open(t, Config{Dir: dir})
				pass(time.Second)
				if countKept(s, m.runs) < 150 {
					t.Errorf("it has %d runs", countKept(s, m.runs))
				}
				wantFault(t, s, "are damaged")
				s.missing.giveUp(time.Now().Add(KeyAge))
				wantWarning(t, s, "accept the loss")
			})
		})
	}
}

func TestOpen_S15_keepsTheFirstFileAfterDamageDuringASalvage(t *testing.T) {
	m, later := newImage(t), newImage(t)
	inBubble(t, func(t *testing.T) {
		s, path, _ := openWith(t, later.data)
		pass(time.Second) // Otherwise this store would begin the salvage.
		check(t, s.writeAndApply(t.Context(), nil, func(tx *txn) error { tx.state.IsSalvaging = true; return nil }))
		check(t, s.Close())
		first, second := m.without(bucketLists), image{data: must.Get(os.ReadFile(path))}.without(bucketLists)
		check(t, os.WriteFile(path+".damaged", first, 0o600))
		check(t, os.WriteFile(path, second, 0o600))
		s = open(t, s.cfg)
		pass(3 * retryPause)
		if countKept(s, m.runs) != len(m.runs) || countKept(s, later.runs) != len(later.runs) || s.Status().IsSalvaging {
			t.Errorf("it has %d and %d runs, and the status %+v", countKept(s, m.runs), countKept(s, later.runs), s.Status())
		}
		if !bytes.Equal(must.Get(os.ReadFile(path+".damaged")), first) {
			t.Error("the first file was replaced")
		}
	})
}

func TestStore_S15_runsOneSalvageAtATime(t *testing.T) {
	m := newImage(t)
	inBubble(t, func(t *testing.T) {
		dir, log := t.TempDir(), new(testkit.Log)
		check(t, os.WriteFile(filepath.Join(dir, damagedName), m.data, 0o600))
		// Without a writer, the first salvage waits. So this test takes the place of the writer.
		s := &Store{cfg: open(t, Config{Logger: log.Logger()}).cfg, unwrittenByID: make(map[identity.UUID]unwrittenEntry)}
		s.cfg.Dir = dir
		c := new(maintenance)
		defer c.stop()
		for i := range 20 {
			f, err := s.usableFile()
			check(t, err)
			if i > 0 {
				_, err = s.commit(f)
				check(t, err)
			}
			_, err = s.stepMaintenance(t.Context(), f, c, nil)
			check(t, err)
			synctest.Wait()
			if i == 0 {
				f.broken.Store(&brokenError{"a page is wrong"})
			}
		}
		if n := strings.Count(log.String(), "damaged history is read"); n != 1 || countKept(s, m.runs) != len(m.runs) {
			t.Errorf("%d salvages have ended, with %d runs", n, countKept(s, m.runs))
		}
		check(t, s.file.Load().close())
	})
}

func TestSalvage_S20_keepsTheAgesOfAnEarlierRelease(t *testing.T) {
	for name, hasState := range map[string]bool{"its own file": false, "a file of this release": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				var runs []*Entry
				for i, age := range []time.Duration{time.Hour, 3 * KeyAge} {
					e := reported(journal.Run{ID: idAt(time.Now().Add(-age)), State: journal.RunOK})
					e.Record.Key, runs = journal.Hash{byte(i + 1)}, append(runs, e)
				}
				cfg := Config{Dir: t.TempDir()}
				path := filepath.Join(cfg.Dir, FileName)
				check(t, open(t, cfg).Close())
				asEarlierRelease(t, path, runs)
				if !hasState {
					db := must.Get(bolt.Open(path, 0o600, nil))
					check(t, db.Update(func(tx *bolt.Tx) error { return tx.Bucket(bucketMeta).Delete(metaState) }))
					check(t, db.Close())
				}
				check(t, os.Rename(path, path+".damaged"))
				s := open(t, cfg)
				pass(time.Second)
				if young, old := s.WithKey(journal.Hash{1}), s.WithKey(journal.Hash{2}); countKept(s, runs) != 2 || len(young) != 1 || len(old) != 0 {
					t.Errorf("it has %d runs; %d hold the young key, and %d the old one", countKept(s, runs), len(young), len(old))
				}
			})
		})
	}
}

func TestSalvage_writesKeysTogether(t *testing.T) {
	m := newImage(t)
	inBubble(t, func(t *testing.T) {
		s, _, _ := openWith(t, m.without(bucketEntries))
		pass(3 * retryPause)
		for _, e := range m.runs {
			if s.Holder(e.Record.Key) == nil {
				t.Fatal("the key of a lost run is free")
			}
		}
		if n := s.file.Load().snapshot().Tx; n > len(m.runs)/10 {
			t.Errorf("%d keys have taken %d transactions", len(m.runs), n)
		}
	})
}

func TestStore_S15_beginsAnewAsSoonAsAReaderMeetsDamage(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := open(t, Config{Dir: t.TempDir()})
		run := ended("alice", 10)
		mustWrite(t, s, run)
		pass(time.Second)
		s.file.Load().view(func(tx *txn) {
			if tx.Tx != nil {
				panicDamaged("a page is wrong")
			}
		})
		synctest.Wait()
		if !isOnDisk(s, run) {
			t.Errorf("its status is %+v", s.Status())
		}
	})
}
