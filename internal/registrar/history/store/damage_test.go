package store

import (
	"bytes"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// An image is the bytes of a file with runs that have keys.
type image struct {
	data []byte
	runs []*Entry
}

func newImage(t *testing.T) (m image) {
	for i := range 200 {
		e := ended("alice", 100)
		e.Record.Key, e.Record.Run.Label = journal.Hash{1, byte(i)}, "night"
		m.runs = append(m.runs, e)
	}
	m.data = fileWith(t, m.runs...)
	return m
}

// root returns the number and the bytes of the first page of a bucket, in a copy of the file.
func (m image) root(name []byte) (data []byte, id uint64, g page) {
	data = bytes.Clone(m.data)
	p, meta := readPages(bytes.NewReader(data), int64(len(data)))
	buckets := p.descend(native.Uint64(meta[metaRoot:]), name, false)
	id = native.Uint64(buckets.value(buckets.search(name)))
	return data, id, data[int64(id)*p.size:]
}

// withCycle returns the file with the first page of a bucket as its own child. at is which child, from 0 to 1.
func (m image) withCycle(name []byte, at float64) []byte {
	data, id, g := m.root(name)
	if g.isLeaf() {
		panic("the bucket has only one page")
	}
	native.PutUint64(g[pageHeader+int(at*float64(g.len()-1))*elementSize+8:], id)
	return data
}

// withLeafAsRoot returns the file with the first page of each bucket overwritten by its own first leaf.
func (m image) withLeafAsRoot(names ...[]byte) []byte {
	size := os.Getpagesize()
	for _, name := range names {
		data, _, g := m.root(name)
		for !g.isLeaf() {
			copy(g[8:size], data[int(g.child(0))*size+8:])
		}
		m.data = data
	}
	return m.data
}

// use reads and writes s in every way, and waits until it has dealt with any damage.
func use(t *testing.T, s *Store) {
	t.Helper()
	list(s, journal.RunQuery{Limit: 1000})
	s.Changes(0, 1000)
	s.Put([]*Entry{ended("bob", 10)})
	pass(2 * expireEvery)
	next := ended("bob", 10)
	mustWrite(t, s, next)
	if !isOnDisk(s, next) || !s.Status().IsDurable {
		t.Errorf("it does not go on; the status is %+v", s.Status())
	}
}

func TestLongStore_S14_survivesACycle(t *testing.T) {
	testkit.Long(t)
	m := newImage(t)
	for _, name := range [][]byte{bucketEntries, bucketBodies, bucketChanges, bucketLists, bucketIDs, bucketSlots} {
		t.Run(string(name), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				for _, at := range []float64{0, 0.5, 1} {
					atStart, path, _ := openWith(t, m.withCycle(name, at))
					running, otherPath, _ := openWith(t, m.data)
					pass(time.Second)
					now, err := os.ReadFile(otherPath)
					check(t, err)
					file, err := os.OpenFile(otherPath, os.O_WRONLY, 0)
					check(t, err)
					_, err = file.Write(image{data: now}.withCycle(name, at))
					check(t, err)
					check(t, file.Close())
					list(running, journal.RunQuery{Limit: 1000})
					running.Changes(0, 1000)
					for _, e := range m.runs {
						running.Get(e.ID())
						running.WithKey(e.Record.Key)
					}
					running.Put([]*Entry{ended("bob", 10)})
					check(t, running.Close())
					for path, s := range map[string]*Store{path: atStart, otherPath: open(t, running.cfg)} {
						use(t, s)
						if _, err := os.Stat(path + ".damaged"); err != nil {
							t.Errorf("with the cycle at %v: %v", at, err)
						}
					}
				}
			})
		})
	}
}

// Whatever is damaged, the store goes on, and it has each run or says that it has lost some.
func TestStore_S14_survivesRandomDamage(t *testing.T) {
	t.Parallel()
	damageAtRandom(t, 2)
}

func TestLongStore_S14_survivesRandomDamage(t *testing.T) {
	t.Parallel()
	damageAtRandom(t, 16*testkit.Long(t))
}

// damageAtRandom gives each kind of damage to a file for each seed.
func damageAtRandom(t *testing.T, seeds int) {
	m, size := newImage(t), os.Getpagesize()
	var used []int
	for at := 2 * size; at < len(m.data); at += size {
		if slices.Max(m.data[at:at+size]) > 0 {
			used = append(used, at)
		}
	}
	for name, harm := range map[string]func(r *rand.Rand, g []byte){
		"zeros":        func(_ *rand.Rand, g []byte) { clear(g) },
		"another page": func(r *rand.Rand, g []byte) { copy(g[8:], m.data[used[r.IntN(len(used))]+8:]) },
		"a header":     func(r *rand.Rand, g []byte) { g[r.IntN(4*pageHeader)] ^= 1 << r.IntN(8) },
		"a bit":        func(r *rand.Rand, g []byte) { g[r.IntN(size)] ^= 1 << r.IntN(8) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				for seed := range uint64(seeds) {
					r, data := rand.New(rand.NewPCG(seed, 0)), bytes.Clone(m.data)
					for range 2 {
						harm(r, data[used[r.IntN(len(used))]:][:size])
					}
					s, _, log := openWith(t, data)
					night := journal.RunQuery{By: "alice", Label: "night", Limit: 1000}
					list(s, night) // Only this query may meet the damage, and a salvage takes time.
					use(t, s)
					if got, _ := list(s, night); len(got) != len(m.runs) && s.Status().Lost == 0 {
						t.Errorf("seed %d: it lists %d of %d runs in silence\n%s", seed, len(got), len(m.runs), log)
					}
					check(t, s.Close())
				}
			})
		})
	}
}

func TestOpen_S15_setsADamagedFileAside(t *testing.T) {
	m, size := newImage(t), os.Getpagesize()
	long := bytes.Clone(m.data) // The list of free pages claims to have billions.
	_, meta := readPages(bytes.NewReader(long), int64(len(long)))
	copy(long[int(native.Uint64(meta[metaFreelist:]))*size+10:], "\xff\xff\x00\x00\x00\x00\x00\x00\x00\x00\x40\x00\x00\x00")
	for name, c := range map[string]struct {
		data        []byte
		least, most int // How many runs are left.
	}{
		"text":        {[]byte("not a database\n"), 0, 0},
		"zeros":       {make([]byte, 16*size), 0, 0},
		"cut off":     {m.data[:4*size], 0, 0},
		"overlaid":    {slices.Concat(m.data[:2*size], bytes.Repeat([]byte{0xAA}, len(m.data)-2*size)), 0, 0},
		"free pages":  {long, 200, 200},
		"an index":    {m.withCycle(bucketLists, 0.5), 200, 200},
		"the entries": {m.withCycle(bucketEntries, 0.5), 150, 199},
		"their root":  {m.withLeafAsRoot(bucketEntries), 1, 50},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				s, path, log := openWith(t, c.data)
				use(t, s)
				got, _ := list(s, journal.RunQuery{By: "alice", Limit: 1000})
				if len(got) < c.least || len(got) > c.most || (s.Status().Lost > 0) != (c.most < len(m.runs)) {
					t.Errorf("it lists %d runs, and has the status %+v", len(got), s.Status())
				}
				if aside, _ := os.ReadFile(path + ".damaged"); len(aside) < len(c.data) || !strings.Contains(log.String(), "history is damaged") {
					t.Errorf("%d of %d bytes were set aside, and the log has\n%s", len(aside), len(c.data), log)
				}
				for _, e := range m.runs[:min(c.least*2, len(m.runs))] {
					if got := s.Get(e.ID()); got == nil && s.Holder(e.Record.Key) == nil || got != nil && got.Record.Result == nil {
						t.Fatalf("a run has lost its result, or its key is free: %+v", got)
					}
				}
				check(t, os.Remove(path+".damaged"))
				if p := s.Status().Problem; p != nil && strings.Contains(p.Error(), "accept the loss") {
					t.Errorf("without the damaged file, the problem is still %v", p)
				}
			})
		})
	}
}

func TestOpen_S15_countsEntriesThatHaveVanished(t *testing.T) {
	m := newImage(t)
	for name, data := range map[string][]byte{
		"with their bodies":  m.withLeafAsRoot(bucketEntries, bucketBodies),
		"with their changes": image{data: m.withLeafAsRoot(bucketEntries)}.withCycle(bucketChanges, 0),
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				s, _, _ := openWith(t, data)
				use(t, s)
				got, _ := list(s, journal.RunQuery{By: "alice", Limit: 1000})
				if lost := s.Status().Lost; len(got)+int(lost) < len(m.runs) {
					t.Errorf("it lists %d of %d runs, and has lost %d", len(got), len(m.runs), lost)
				}
				for i, e := range m.runs {
					if s.Get(e.ID()) == nil && s.Holder(e.Record.Key) == nil {
						t.Fatalf("the key of run %d is free", i)
					}
				}
			})
		})
	}
}

func TestStore_S15_takesABucketWithinABucketForDamage(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		e := ended("alice", 1)
		s, path, _ := openWith(t, fileWith(t, ended("bob", 1)))
		check(t, s.writeAndApply(t.Context(), nil, func(tx *txn) error {
			_, err := tx.Bucket(bucketBodies).bolt.CreateBucket(new(e.ID())[:])
			return err
		}))
		s.Put([]*Entry{e})
		use(t, s)
		_, err := os.Stat(path + ".damaged")
		check(t, err)
	})
}

// A change that a damaged header has left behind must not look like the trace of a lost entry later.
func TestScrub_dropsAChangeThatNoEntryNames(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		e := ended("alice", 1)
		s, _, _ := openWith(t, fileWith(t, e))
		check(t, s.writeAndApply(t.Context(), nil, func(tx *txn) error {
			return tx.Bucket(bucketChanges).Put(uint64Bytes(1), changeValue(e.ID(), 1))
		}))
		check(t, s.Close())
		s = open(t, s.cfg)
		pass(time.Second)
		if changes, _, _ := s.Changes(0, 10); len(changes) != 1 || changes[0].Version != e.Version() {
			t.Errorf("the changes are %+v, want only the last one", changes)
		}
	})
}

func TestStore_S16_countsDamagedRecordsUntilTheyAreMended(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		head := ended("alice", 1)
		body := ended("bob", 0)
		good := ended("carol", 1)
		head.Record.Run.Label = "needle"
		head.Record.Key = journal.Hash{1}
		body.Record.Result = []byte(`"needle"`)
		data := bytes.ReplaceAll(fileWith(t, head, body, good), []byte("needle"), []byte("noodle"))
		s, _, _ := openWith(t, data)
		synctest.Wait() // No reader has to meet them.
		if missing := s.Missing(10); len(missing) != 2 || s.Status().Lost != 2 || slices.Contains(missing, good.ID()) {
			t.Errorf("%v are missing, and the status is %+v", missing, s.Status())
		}
		_, ofAlice := s.Covers(journal.RunQuery{By: "alice"})
		_, ofCarol := s.Covers(journal.RunQuery{By: "carol"})
		if s.Get(head.ID()) != nil || !s.Get(body.ID()).Record.NoResult || !ofAlice || ofCarol || s.Holder(journal.Hash{1}) == nil {
			t.Errorf("it has %+v and %+v; lists lack a run of alice: %v, of carol: %v", s.Get(head.ID()), s.Get(body.ID()), ofAlice, ofCarol)
		}
		wantFault(t, s, "2 records")
		mustWrite(t, s, head, body)
		if s.Get(head.ID()) == nil || s.Get(body.ID()).Record.Result == nil {
			t.Error("the copies have not mended them")
		}
		wantProblem(t, s, "")
	})
}

func TestStore_givesUpDamagedRecordsAfterADay(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		bad := reported(journal.Run{ID: identity.New(), State: journal.RunRunning, Label: "needle"})
		s, _, _ := openWith(t, bytes.ReplaceAll(fileWith(t, bad), []byte("needle"), []byte("noodle")))
		limitDisk(s, 0)
		check(t, s.writeAndApply(t.Context(), nil, func(tx *txn) error { tx.DB().NoSync = true; return nil }))
		pass(KeyAge + scrubEvery + 2*expireEvery)
		s.Get(bad.ID())
		wantProblem(t, s, "")
		if len(s.BusyNodes()) > 0 {
			t.Error("the index still has the run")
		}
	})
}

func TestScrub_S14_findsACycleWithoutAReader(t *testing.T) {
	m := newImage(t)
	inBubble(t, func(t *testing.T) {
		_, path, _ := openWith(t, m.withCycle(bucketEntries, 0.5))
		pass(2 * retryPause)
		_, err := os.Stat(path + ".damaged")
		check(t, err)
	})
}
