package discovery

import (
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery/internal/fake"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
)

// A registrar keeps its tombstones over a restart (rule 5). It also finds the other registrars without a seed.
func TestRegistrar_A46_A47_remembersOverARestart(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var net sim.Gossip
		store := new(fake.Store)
		other := startBare(t, RegistrarConfig{Gossip: over(net.Join())})
		r := startBare(t, RegistrarConfig{Name: "r", State: store, Gossip: over(net.Join(), other.GossipAddr())})
		wait(2 * time.Second)
		dead := nodeID(1)
		ts := tombstone{Node: dead, Inc: 3, Reason: "gone", By: "r", At: time.Now().UnixNano()}
		r.onLoop(func() { r.core.addTombstone(time.Now(), ts) })
		if err := r.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		again := startBare(t, RegistrarConfig{Name: "r", State: store, Gossip: over(net.Join())})
		wait(10 * time.Second)
		if s := again.Status(); len(s.Members) != 2 || s.StateError != "" {
			t.Errorf("after the restart: members %v, state error %q, want two and none", s.Members, s.StateError)
		}
		again.onLoop(func() {
			if got := again.core.tombstones[dead.UUID]; got != ts {
				t.Errorf("after the restart: tombstone %+v, want %+v", got, ts)
			}
		})
	})
}

// A damaged state is an error at the start. A failure to save shows in the status for as long as it lasts.
func TestRegistrar_reportsErrorsOfItsState(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		full := errors.New("no space left")
		bad := marshal(savedState{Version: stateVersion, Peers: []string{"nowhere"}})
		for name, s := range map[string]*fake.Store{
			"unreadable": {LoadErr: full}, "junk": {Data: []byte("junk")}, "bad peer": {Data: bad}, "empty": {Data: []byte{}},
		} {
			if r, err := NewRegistrar(t.Context(), RegistrarConfig{Bus: newBus(t), State: s}); err == nil {
				t.Errorf("%s: started, closed with %v", name, r.Close(t.Context()))
			}
		}
		store := &fake.Store{SaveErr: full}
		r, err := NewRegistrar(t.Context(), RegistrarConfig{Bus: newBus(t), State: store})
		if err != nil {
			t.Fatal(err)
		}
		wait(2*saveEvery + time.Millisecond)
		if got := r.Status().StateError; !strings.Contains(got, full.Error()) {
			t.Errorf("state error %q, want %v", got, full)
		}
		r.onLoop(func() { store.SaveErr = nil })
		wait(saveEvery + time.Millisecond)
		if got := r.Status().StateError; got != "" {
			t.Errorf("state error %q when it can be saved again", got)
		}
		if err := r.Close(t.Context()); err != nil {
			t.Error(err)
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
	before := marshal(savedState{Version: stateVersion, Peers: []string{"10.0.0.1:7946"}})
	state := &fake.Store{Data: before}
	r, err := NewRegistrar(t.Context(), RegistrarConfig{Bus: newBus(t), State: state, Gossip: &GossipConfig{Bind: taken.Addr().String()}})
	if err == nil {
		_ = r.Close(t.Context())
		t.Fatal("it started on a port that is taken")
	}
	if string(state.Data) != string(before) {
		t.Errorf("it left %x, want %x as before", state.Data, before)
	}
}

func TestRegistrar_refusesAStateOfALaterVersion(t *testing.T) {
	inBubble(t, func(w *world) {
		store := &fake.Store{Data: marshal(savedState{Version: stateVersion + 1})}
		_, err := NewRegistrar(w.Context(), RegistrarConfig{Bus: w.attach(), State: store})
		if err == nil || !strings.Contains(err.Error(), "version") {
			w.Errorf("NewRegistrar = %v, want an error about the version", err)
		}
	})
}

// A countingStore is empty, and counts its writes.
type countingStore struct{ saves atomic.Int64 }

func (*countingStore) Load() ([]byte, error) { return nil, nil }

func (s *countingStore) Save([]byte) error {
	s.saves.Add(1)
	return nil
}

func TestRegistrar_savesAnUnchangedStateOnce(t *testing.T) {
	inBubble(t, func(w *world) {
		store := new(countingStore)
		r := w.registrarOf(RegistrarConfig{State: store})
		wait(3 * saveEvery)
		if err := r.Close(w.Context()); err != nil || store.saves.Load() != 1 {
			w.Errorf("Close = %v after %d writes, want one write", err, store.saves.Load())
		}
	})
}
