package discovery

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
	"github.com/tandem-actors/tandem/transport"
)

// stored is a Store in memory.
type stored struct {
	data      []byte
	load, err error
}

func (s *stored) Load() ([]byte, error)  { return s.data, s.load }
func (s *stored) Save(data []byte) error { s.data = data; return s.err }

func TestState_epochsRiseWhateverTheClockSays(t *testing.T) {
	clock, state := time.Unix(2_000_000_000, 0), new(stored)
	var last uint64
	for _, back := range []time.Duration{0, 0, time.Hour, 24 * time.Hour, -time.Hour} {
		epoch, err := nextEpoch(clock.Add(-back), state) // Another start.
		if err != nil {
			t.Fatal(err)
		}
		if epoch <= last {
			t.Errorf("clock back %v: epoch %d after %d", back, epoch, last)
		}
		last = epoch
	}
	for _, text := range []string{"", "\x00\x00", "-1", "99999999999999999999999", "12 13"} {
		state := &stored{data: []byte(text)}
		if _, err := nextEpoch(time.Now(), state); err == nil || string(state.data) != text {
			t.Errorf("%q: %v, left %q, want an error and the same", text, err, state.data)
		}
	}
}

// A node whose state cannot be read or kept does not start as if it had none.
func TestJoin_failsWithItsState(t *testing.T) {
	inBubble(t, func(w *world) {
		full := errors.New("no space left")
		for _, s := range []Store{&stored{load: full}, &stored{err: full}} {
			_, err := Join(w.Context(), ClientConfig{Bus: w.attach(), Node: aNode("n"), State: s})
			if !errors.Is(err, full) {
				w.Errorf("Join = %v, want %v", err, full)
			}
		}
	})
}

// A newcomer under the name of an instance that still answers: both live. One that
// is dead is looked after at once.
func TestClient_A14_newcomerUnderTheNameOfALiveInstance(t *testing.T) {
	inBubble(t, func(w *world) {
		r := w.fresh()
		dir := new(stored)
		join := func() *testNode {
			bus, id := w.attach(), aNode("n")
			c, err := Join(w.Context(), ClientConfig{Bus: bus, Node: id, State: dir})
			if err != nil {
				w.Fatal(err)
			}
			w.Cleanup(func() { _ = c.Close(w.Context()) })
			return &testNode{c, w.T, bus, id}
		}
		n, m := w.node("m"), join()
		first := m.register("bob")
		time.Sleep(time.Millisecond)
		again := join()
		second := again.register("bob")
		wait(5 * time.Second)
		r.wantNames("with two runs", "bob", "bob")
		n.wantFound("bob", second)
		all, err := n.FindAll(w.Context(), "bob")
		if err != nil || len(all) != 2 {
			w.Errorf("FindAll = %v, %v, want both", all, err)
		}
		again.kill()
		n.wantFound("bob", first)
		if again.head.Epoch <= m.head.Epoch {
			w.Errorf("epoch %d after %d", again.head.Epoch, m.head.Epoch)
		}
	})
}

// Rule 5, A-46: an instance that was dead before a registrar restarted stays dead, even if an old copy
// comes back elsewhere. The registrar also finds the others without a seed.
func TestRegistrar_A46_A47_remembersOverARestart(t *testing.T) {
	inBubble(t, func(w *world) {
		var net sim.Gossip
		store := new(stored)
		start := func(seeds ...string) *testRegistrar {
			bus := newWorld(w.T).attach()
			r, err := NewRegistrar(w.Context(), RegistrarConfig{Name: "r", Bus: bus, State: store, Gossip: &GossipConfig{Seeds: seeds, transport: net.Join()}})
			if err != nil {
				w.Fatal(err)
			}
			w.Cleanup(func() { _ = r.Close(context.Background()) })
			return &testRegistrar{r, w.T, bus, nil}
		}
		other := newWorld(w.T).registrar(&GossipConfig{transport: net.Join()})
		r := start(other.GossipAddr())
		wait(2 * time.Second)
		dead := aNode("dead")
		ts := tombstone{Node: dead, Inc: 3, Reason: "gone", By: "r", At: time.Now().UnixNano()}
		r.onLoop(func() { r.core.addTombstone(time.Now(), ts) })
		if err := r.Close(w.Context()); err != nil {
			w.Fatal(err)
		}
		again := start()
		wait(2 * rejoinEvery)
		if s := again.Status(); len(s.Members) != 2 || s.StateError != "" {
			w.Errorf("after the restart: members %v, state error %q, want two and none", s.Members, s.StateError)
		}
		again.onLoop(func() {
			if got := again.core.tombstones[dead.UUID]; got != ts {
				w.Errorf("after the restart: tombstone %+v, want %+v", got, ts)
			}
		})
	})
}

// What is damaged is an error at the start; what cannot be saved shows in the
// status, for as long as it lasts.
func TestRegistrar_saysWhatBecomesOfItsState(t *testing.T) {
	inBubble(t, func(w *world) {
		full := errors.New("no space left")
		bad := must(cbor.Marshal(savedState{Version: wireVersion, Peers: []string{"nowhere"}}))
		for name, s := range map[string]*stored{
			"unreadable": {load: full}, "junk": {data: []byte("junk")}, "bad peer": {data: bad}, "empty": {data: []byte{}},
		} {
			if r, err := NewRegistrar(w.Context(), RegistrarConfig{Bus: w.attach(), State: s}); err == nil {
				w.Errorf("%s: started, closed with %v", name, r.Close(w.Context()))
			}
		}
		store := &stored{err: full}
		r, err := NewRegistrar(w.Context(), RegistrarConfig{Bus: w.attach(), State: store})
		if err != nil {
			w.Fatal(err)
		}
		wait(2*saveEvery + time.Millisecond)
		if got := r.Status().StateError; !strings.Contains(got, full.Error()) {
			w.Errorf("state error %q, want %v", got, full)
		}
		r.onLoop(func() { store.err = nil })
		wait(saveEvery + time.Millisecond)
		if got := r.Status().StateError; got != "" {
			w.Errorf("state error %q when it can be saved again", got)
		}
		if err := r.Close(w.Context()); err != nil {
			w.Error(err)
		}
	})
}

// A registrar that cannot start, for example because its port is taken, still knows at the next
// start where the others are.
func TestRegistrar_failedStartKeepsItsState(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = taken.Close() }()
	before := must(cbor.Marshal(savedState{Version: wireVersion, Peers: []string{"10.0.0.1:7946"}}))
	state := &stored{data: before}
	bus := transport.NewMemory().Attach()
	defer func() { _ = bus.Close() }()
	r, err := NewRegistrar(t.Context(), RegistrarConfig{Bus: bus, State: state, Gossip: &GossipConfig{Bind: taken.Addr().String()}})
	if err == nil {
		_ = r.Close(t.Context())
		t.Fatal("it started on a port that is taken")
	}
	if string(state.data) != string(before) {
		t.Errorf("it left %x, want %x as before", state.data, before)
	}
}

// After a restart, a registrar denies nobody who was there before, until he is back or 10 seconds
// have passed. A node that was restarted, too, holds nobody up.
func TestRegistrar_remembersWhomItMisses(t *testing.T) {
	inBubble(t, func(w *world) {
		state := new(stored)
		r := w.registrarOf(RegistrarConfig{State: state})
		n, m, o := w.node("n"), w.node("m"), w.node("o")
		bob := m.register("bob")
		o.register("eve")
		wait(2 * saveEvery)
		if err := r.Close(w.Context()); err != nil {
			w.Fatal(err)
		}
		o.kill()
		w.node("o")
		m.bus.Disconnect()
		r = w.registrarOf(RegistrarConfig{State: state})
		wait(2 * time.Second) // It is warm by now.
		time.AfterFunc(2*time.Second, m.bus.Reconnect)
		n.wantFound("bob", bob)
		begun := time.Now()
		n.wantNotFound("eve")
		if d := time.Since(begun); d > 0 {
			w.Errorf("eve, whose node was restarted, was denied after %v", d)
		}
		m.kill()
		if err := r.Close(w.Context()); err != nil {
			w.Fatal(err)
		}
		w.registrarOf(RegistrarConfig{State: state})
		if _, err := n.Find(w.Context(), "bob"); !errors.Is(err, fault.ErrUnreachable) || errors.Is(err, fault.ErrNotFound) {
			w.Errorf("Find = %v, want a doubt", err)
		}
		wait(lease)
		n.wantNotFound("bob")
	})
}
