package cluster_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
	encoded "github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
	"github.com/tandem-actors/tandem/transport"
)

// A stranger is somebody on the fabric who keeps to no protocol. It says what it
// likes, hears all that anybody is sent, and acknowledges nothing.
type stranger struct {
	*world
	bus    transport.Bus
	id     identity.ActorID
	number [2]uint64 // Of its last batch, by class.
	deafen func()    // Makes it hear nothing more.
	ahead  int       // Bytes that the broker may not have yet.

	mu    sync.Mutex // Guards heard.
	heard []heard
}

// A heard is a message that was sent to anybody.
type heard struct {
	subject string
	data    []byte
}

func newStranger(w *world) *stranger {
	w.Helper()
	s := &stranger{world: w, id: strangerID()}
	if w.url == "" {
		s.bus = w.first.Memory().Attach()
	} else {
		bus, err := transport.Dial(w.ctx(), transport.DialConfig{URL: w.url})
		if err != nil {
			w.Fatal(err)
		}
		s.bus = bus
	}
	var err error
	s.deafen, err = s.bus.Subscribe("tandem.>", "", func(subject, _ string, data []byte) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.heard) < 4096 {
			s.heard = append(s.heard, heard{subject, data})
		}
	})
	if err != nil {
		w.Fatal(err)
	}
	if err := s.bus.Flush(w.ctx()); err != nil {
		w.Fatal(err)
	}
	return s
}

func strangerID() identity.ActorID {
	node := identity.NodeID{Name: "stranger", UUID: identity.New()}
	return identity.ActorID{Name: "stranger", UUID: node.UUID, Node: node}
}

// leave ends the stranger.
func (s *stranger) leave() {
	s.Helper()
	s.flush()
	if err := s.bus.Close(); err != nil {
		s.Error(err)
	}
}

// all returns what the stranger has heard.
func (s *stranger) all() []heard {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]heard(nil), s.heard...)
}

// say publishes data where to hears its class, of whomever data names as its sender.
func (s *stranger) say(to *cluster.Node, class transport.Class, data []byte) {
	s.Helper()
	leaf := [...]string{"ctl", "dat"}[class]
	sender := s.id.UUID
	if len(data) > len(sender) {
		copy(sender[:], data[1:])
	}
	s.publish(fmt.Sprintf("tandem.%s.n.%v.%s.%v", identity.DefaultRealm, to.ID().UUID, leaf, sender), data)
}

// publish publishes data. Now and then it waits until the broker has it all: a
// connection whose other end is far behind is taken for dead.
func (s *stranger) publish(subject string, data []byte) {
	s.Helper()
	if err := s.bus.Publish(subject, "", data); err != nil {
		s.Fatal(err)
	}
	if s.ahead += len(data) + 100; s.ahead > 256<<10 {
		s.flush()
	}
}

func (s *stranger) flush() {
	s.Helper()
	s.ahead = 0
	if err := s.bus.Flush(s.ctx()); err != nil {
		s.Fatal(err)
	}
}

// batch returns the stranger's next batch of a class.
func (s *stranger) batch(class transport.Class, frames ...[]byte) []byte {
	s.number[class]++
	return batchOf(s.id.UUID, s.number[class], frames...)
}

// batchOf returns a batch as package transport describes it, of epoch 1.
func batchOf(sender identity.UUID, number uint64, frames ...[]byte) []byte {
	b := append(append([]byte{release.Protocol}, sender[:]...), 1)
	b = binary.AppendUvarint(append(b, 1), number)
	for _, f := range frames {
		b = append(binary.AppendUvarint(b, uint64(len(f))), f...)
	}
	return b
}

// send sends well-formed messages.
func (s *stranger) send(to *cluster.Node, msgs ...*actorcontext.Message) {
	s.Helper()
	for _, msg := range msgs {
		class := transport.Control
		if msg.Kind.Data() {
			class = transport.Data
		}
		s.say(to, class, s.batch(class, appendMessage(nil, msg)))
	}
}

// opening returns a message that opens an endpoint of p in caller's name.
func opening(p *cluster.Portal, caller identity.ActorID, endpoint string) *actorcontext.Message {
	return &actorcontext.Message{
		Kind: actorcontext.Open, Context: identity.New(), Target: p.ID().UUID, Caller: caller, Endpoint: endpoint,
		Seq: uint64(time.Now().UnixMilli()), Payload: encoded.JSON("0").Encode(),
	}
}

// undisturbed opens an echo between two nodes and has it work while disturb runs,
// and once more after that. Both nodes must end with nothing but it.
func undisturbed(w *world, a, b *cluster.Node, disturb func(c *parent)) {
	w.Helper()
	w.spawn(a, "echo", serveDouble(), stream.Serve(echoLengths))
	p := w.find(b, "echo")
	_, err := stream.Open(w.ctx(), p, 0, func(ctx context.Context, c *parent, _ int) error {
		done := make(chan struct{})
		var wg sync.WaitGroup
		wg.Go(func() { defer close(done); disturb(c) })
		var err error
		for i := 0; err == nil; i++ {
			err = echoOnce(ctx, c, i%100)
			select {
			case <-done:
				return errors.Join(err, echoOnce(ctx, c, 7))
			case <-time.After(time.Millisecond): // In a bubble, time must go on.
			}
		}
		wg.Wait()
		return err
	})
	if err != nil {
		w.Errorf("the context beside it: %v", err)
	}
	stillServes(w, p)
}

// H-14: garbage, truncated and oversize messages, messages of other versions and
// with every bit flipped, on every subject of two nodes: all are dropped and
// counted, and neither a context nor the nodes notice.
func TestLongHostile_H14_garbage(t *testing.T) {
	testkit.LongOrRace(t)
	seed := seeds(1)[0]
	t.Logf("seed %d", seed)
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		s := newStranger(w)
		defer s.leave()
		w.spawn(a, "actor", serveDouble())
		stillServes(w, w.find(b, "actor")) // What is overheard of that is made bad.
		var bad [][]byte
		for _, version := range []byte{0, 1, 3, 127, 255} {
			bad = append(bad, append([]byte{version}, batchOf(identity.New(), 1, []byte("frame"))[1:]...))
		}
		random := rand.New(rand.NewPCG(seed, 0))
		step := 10 / sim.Often(10)
		for size := 0; size < 200; size += step {
			noise := make([]byte, size*size)
			for i := range noise {
				noise[i] = byte(random.Uint32())
			}
			bad = append(bad, noise)
			frame := binary.AppendUvarint(nil, random.Uint64()|1<<40) // Longer than anything.
			bad = append(bad, append(batchOf(identity.New(), 1), append(frame, noise...)...))
		}
		certain := len(bad)
		for _, h := range s.all() {
			for size := random.IntN(step); size < len(h.data); size += step {
				bad = append(bad, h.data[:size])
			}
			other := identity.New()
			for bit := random.IntN(step); bit < 8*len(h.data); bit += step {
				flipped := append([]byte(nil), h.data...)
				if len(flipped) > len(other) {
					copy(flipped[1:], other[:]) // Else it would be in another's name.
				}
				flipped[bit/8] ^= 1 << (bit % 8)
				bad = append(bad, flipped)
			}
		}
		if len(bad) < 2*certain {
			t.Errorf("only %d bad messages, %d of them made up: little was overheard", len(bad), certain)
		}
		undisturbed(w, a, b, func(*parent) {
			for _, n := range []*cluster.Node{a, b} {
				for _, data := range bad {
					s.say(n, transport.Control, data)
					s.say(n, transport.Data, data)
					s.publish(fmt.Sprintf("tandem.%s.n.%v.nr.%v", identity.DefaultRealm, n.ID().UUID, identity.New()), data)
				}
				s.publish(fmt.Sprintf("tandem.%s.n.%v.nr.%s", identity.DefaultRealm, n.ID().UUID, "nobody"), nil)
			}
		})
		for _, n := range []*cluster.Node{a, b} {
			w.eventually(func() error {
				if got := n.Stats().Malformed; got < 2*uint64(certain) {
					s.say(n, transport.Data, bad[0]) // For one that was lost, should a connection have been.
					return fmt.Errorf("node %v counts %d malformed messages, want %d at least", n.ID(), got, 2*certain)
				}
				return nil
			})
		}
	})
}

// H-17: a frame that is none, from a peer: what is shared with that peer is lost
// at once, on both sides, and nothing else; new contexts work.
func TestHostile_H17_malformedFrame(t *testing.T) {
	for name, frame := range map[string][]byte{
		"empty": {}, "unknown kind": {99, 1, 2, 3}, "truncated": {byte(actorcontext.Open), 1, 2},
		"text too long": append(append([]byte{byte(actorcontext.Kill)}, make([]byte, 16+1+48)...), 0xff, 0xff, 0xff, 0x7f),
	} {
		t.Run(name, func(t *testing.T) {
			eachFabric(t, func(w *world) {
				a := w.node("a")
				b := w.node("b")
				other := w.node("other")
				undisturbed(w, a, other, func(*parent) {
					parentErr, childErr := linked(w, a, b, func() {
						if err := b.RawFrame(a, frame); err != nil {
							t.Error(err)
						}
					})
					for side, err := range map[string]error{"parent": parentErr, "child": childErr} {
						if !errors.As(err, new(*cluster.LinkLost)) {
							t.Errorf("%s: %v, want LinkLost", side, err)
						}
					}
					if s := a.Stats(); s.Malformed != 1 || s.LostLinks != 1 {
						t.Errorf("node a counts %+v", s)
					}
					w.eventually(func() error { _, err := double.Call(w.ctx(), w.find(b, "actor"), 1); return err })
				})
			})
		})
	}
}

// H-17, I-13: a value or an error that cannot be read costs its context only.
func TestHostile_H17_malformedPayload(t *testing.T) {
	t.Parallel()
	wrong := cluster.Task[int, int, int, int, string]("stream") // Sends numbers where texts are due.
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		undisturbed(w, a, b, func(*parent) {
			_, err := wrong.Open(w.ctx(), w.find(b, "echo"), 0, func(ctx context.Context, c *cluster.Parent[int, int, string], _ int) error {
				err := c.Send(ctx, 1)
				_, failure := c.Result(context.WithoutCancel(ctx))
				return errors.Join(err, failure)
			})
			if !errors.As(err, new(*cluster.BadMessage)) {
				t.Errorf("got %v, want BadMessage", err)
			}
			_, childErr := linkedBy(w, a, b, func(c *parent) {
				b.Raw(a, &actorcontext.Message{Kind: actorcontext.Cancel, Context: c.ContextID(), Payload: []byte("no box")})
			})
			if !errors.As(childErr, new(*cluster.LinkLost)) {
				t.Errorf("the child got %v, want LinkLost", childErr)
			}
		})
	})
}

// B-23, H-14: who claims to be another opens and cancels nothing, and who knows
// the ID of another's context can do nothing to it.
func TestHostile_B23_forgedCaller(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		s := newStranger(w)
		defer s.leave()
		undisturbed(w, a, b, func(c *parent) {
			p := w.find(b, "echo")
			box := fault.Marshal(&cluster.Canceled{Canceller: b.ID()}, b.ID())
			forged := []*actorcontext.Message{
				opening(p, b.ID(), "stream"),
				opening(p, identity.ActorID{}, "stream"),
				opening(p, identity.ActorID{Name: "x", UUID: identity.New(), Node: a.ID().Node}, "stream"),
				opening(p, identity.ActorID{Name: "\xff", UUID: identity.New(), Node: s.id.Node}, "stream"),
				{Kind: actorcontext.Kill, Context: identity.New(), Target: p.ID().UUID, Caller: b.ID(), Payload: box},
			}
			stats := a.Stats()
			for _, n := range []*cluster.Node{a, b} {
				s.send(n, forged...)
				for kind := actorcontext.Started; kind <= actorcontext.Withdraw; kind++ {
					for _, from := range []actorcontext.Side{actorcontext.Parent, actorcontext.Child} {
						s.send(n, &actorcontext.Message{Kind: kind, From: from, Context: c.ContextID(), Seq: 1, Target: p.ID().UUID, Caller: b.ID(), Payload: box})
					}
				}
			}
			w.eventually(func() error {
				if now := a.Stats(); now.Late < stats.Late+10 || now.Malformed == stats.Malformed {
					return fmt.Errorf("what nobody waits for is not counted: %+v", now)
				}
				return nil
			})
			if now := a.Stats(); now.Tasks != 1 || now.Actors != stats.Actors {
				t.Errorf("the forged calls did something: %+v, before %+v", now, stats)
			}
		})
	})
}

// B-29, H-14, H-21: a million messages for contexts that never were cost a counter
// each, and no memory; those of a thousand for one that is go through.
func TestLongHostile_B29_H21_unknownContexts(t *testing.T) {
	// Not parallel: it measures the heap.
	testkit.LongOrRace(t)
	const perBatch = 1000
	total := sim.Often(1_000_000)
	eachFabric(t, func(w *world) {
		a, b := w.node("a"), w.node("b")
		s := newStranger(w)
		defer s.leave()
		before := heap()
		undisturbed(w, a, b, func(*parent) {
			send := func(class transport.Class) {
				kinds := []actorcontext.Kind{actorcontext.Cancel, actorcontext.Ack, actorcontext.Grant, actorcontext.Killed}
				if class == transport.Data {
					kinds = []actorcontext.Kind{actorcontext.Started, actorcontext.Yield, actorcontext.Stop, actorcontext.Return}
				}
				frames := make([][]byte, perBatch)
				for i := range frames {
					frames[i] = appendMessage(nil, &actorcontext.Message{Kind: kinds[i%len(kinds)], Context: identity.New(), Seq: 1})
				}
				s.say(a, class, batchOf(identity.New(), 1, frames...)) // Each from another node: none waits for another.
			}
			for i := range total / perBatch {
				send(transport.Class(i % 2))
			}
			looks := 0
			w.eventually(func() error {
				if now := a.Stats(); now.Late < uint64(total) {
					if looks++; looks%200 == 0 { // For one that was lost, should a connection have been.
						send(transport.Data)
					}
					return fmt.Errorf("%d of %d messages are counted", now.Late, total)
				}
				return nil
			})
			if now := a.Stats(); now.Contexts != 1 || now.Tasks != 1 {
				t.Errorf("the node holds %+v", now)
			}
		})
		const spare = 8 << 20 // Buffers that the transport keeps for reuse, however little comes.
		if grown := heap() - before; grown > spare+40*total {
			t.Errorf("the heap has grown by %d bytes", grown)
		}
	})
}

// heap returns how many bytes are in use.
func heap() int {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// appendMessage appends the whole frame of msg to b.
func appendMessage(b []byte, msg *actorcontext.Message) []byte {
	return append(actorcontext.AppendHead(b, msg), msg.Payload...)
}
