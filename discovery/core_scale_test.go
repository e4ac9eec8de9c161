package discovery

import (
	"encoding/binary"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// The size of a large registry, which one registrar must be able to hold.
const (
	largeInstances = 200
	largeActors    = 1_000_000
	heapPerMil     = 600 << 20 // bytes that a million actors may take
)

// largeOp returns the registration of the n-th actor. Every fourth has a unique name, and the others share a few
// thousand names.
func largeOp(n int) op {
	o := op{Registered: int64(n), Name: fmt.Sprint("worker-", n%4096)}
	o.Actor[0] = 'a'
	binary.BigEndian.PutUint64(o.Actor[8:], uint64(n))
	if n%4 == 0 {
		o.Name = fmt.Sprint("service-", n)
	}
	o.Endpoints = []string{"call", "open", fmt.Sprint("kind-", n%16)} // Not shared, as after decoding.
	return o
}

// A loader registers actors with a core, with one operation in each message.
type loader struct {
	core      *core
	logs      [largeInstances]nodeLog // without their entries
	heads     [largeInstances]head
	subjects  [largeInstances]string
	replies   [largeInstances]string
	instances int // number of instances that the actors are spread over
	now       time.Time
	n         int
}

func newLoader(tb testing.TB) *loader {
	s, err := newSubjects("")
	if err != nil {
		tb.Fatal(err)
	}
	l := &loader{core: newCore(epoch, testUUID('r', 0), "r", s, time.Second), instances: largeInstances, now: epoch}
	for i := range l.heads {
		id := identity.NodeID{Name: fmt.Sprint("node-", i), UUID: testUUID('n', byte(i))}
		id.UUID[1] = byte(i >> 8)
		l.heads[i] = head{Node: id, Epoch: 1}
		l.subjects[i], l.replies[i] = s.Log(id.UUID.String()), s.Ack(id.UUID)
	}
	return l
}

// next returns the input that registers the next actor.
func (l *loader) next() input {
	i := l.n % l.instances
	log := &l.logs[i]
	o := largeOp(l.n)
	o.Seq = log.Seq + 1
	log.Seq, log.Hash = o.Seq, log.Hash^entryHash(o.Actor, o.Seq)
	l.n++
	m := &message{Kind: kindUpdate, Update: &update{Head: log.Stamp(l.heads[i]), Ops: []op{o}}}
	return input{message: m, subject: l.subjects[i], reply: l.replies[i]}
}

func (l *loader) load(actors int) {
	for range actors {
		l.step(l.next())
	}
}

func (l *loader) step(in input) []output {
	l.now = l.now.Add(20 * time.Microsecond)
	if l.n%5000 == 0 {
		l.core.Step(l.now, input{tick: &tickInfo{}})
	}
	return l.core.Step(l.now, in)
}

func heapInUse() uint64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// BenchmarkCore_register measures registrations as they come from nodes: one
// operation in each message, decoded by the driver, acknowledged by the core.
func BenchmarkCore_register(b *testing.B) {
	l := newLoader(b)
	encoded := make([][]byte, 1<<16)
	for i := range encoded {
		encoded[i] = l.next().Encode()
	}
	l = newLoader(b)
	before := heapInUse()
	b.ReportAllocs()
	b.ResetTimer()
	for i := range b.N {
		in := l.next()
		if m, err := decodeMessage(encoded[i%len(encoded)]); err != nil || m == nil {
			b.Fatal(err)
		}
		l.step(in)
	}
	b.StopTimer()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "entries/s")
	b.ReportMetric(float64(heapInUse()-before)/float64(b.N), "bytes/entry")
	runtime.KeepAlive(l)
}

// BenchmarkCore_find measures finds among a million actors, with one match and
// with 250.
func BenchmarkCore_find(b *testing.B) {
	before := heapInUse()
	l := newLoader(b)
	l.load(largeActors)
	perEntry := float64(heapInUse()-before) / largeActors
	for name, actor := range map[string]string{"one": "service-4000", "many": "worker-1"} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if len(l.core.find(actor)) == 0 {
					b.Fatal("not found")
				}
			}
			b.ReportMetric(perEntry, "bytes/entry")
		})
	}
}

// BenchmarkCore_coldSync measures how a registrar that has just started gets
// 100,000 actors from another: encoded, decoded and merged.
func BenchmarkCore_coldSync(b *testing.B) {
	const actors = 100_000
	l := newLoader(b)
	l.load(actors)
	for b.Loop() {
		fresh := newLoader(b).core
		for _, o := range l.core.list {
			for _, m := range updateMessages(o.log.snapshot(o.head)) {
				got, err := decodeMessage(m.Encode())
				if err != nil {
					b.Fatal(err)
				}
				fresh.Step(l.now, input{message: got, via: "r"})
			}
		}
		if got := len(fresh.find("worker-1")); got == 0 {
			b.Fatal("not found")
		}
	}
	b.ReportMetric(actors*float64(b.N)/b.Elapsed().Seconds(), "entries/s")
}

// BenchmarkCore_heartbeat measures a heartbeat of an instance with 250,000 actors: it
// must not cost more than that of a small one.
func BenchmarkCore_heartbeat(b *testing.B) {
	for _, actors := range []int{1, 250_000} {
		b.Run(fmt.Sprint(actors), func(b *testing.B) {
			l := newLoader(b)
			l.instances = 1
			l.load(actors)
			in := input{message: &message{Kind: kindUpdate, Update: &update{Head: l.logs[0].Stamp(l.heads[0])}}, subject: l.subjects[0]}
			for b.Loop() {
				l.step(in)
			}
		})
	}
}

// TestLongCore_aMillionActorsFit measures a tenth of them and extrapolates, because all would take too long.
// BenchmarkCore_find loads all.
func TestLongCore_aMillionActorsFit(t *testing.T) {
	testkit.Long(t)
	const actors = largeActors / 10
	before := heapInUse()
	l := newLoader(t)
	l.load(actors)
	used := (heapInUse() - before) * (largeActors / actors)
	t.Logf("%d bytes for each of %d actors", used/largeActors, actors)
	if used > heapPerMil {
		t.Errorf("a million actors take %d MB, want %d at most", used>>20, heapPerMil>>20)
	}
	if got := len(l.core.find("service-4000")); got != 1 {
		t.Errorf("found %d, want 1", got)
	}
	if got, want := len(l.core.find("worker-1")), actors/4096; got < want || got > want+1 {
		t.Errorf("found %d, want %d", got, want)
	}
	runtime.KeepAlive(l)
}
