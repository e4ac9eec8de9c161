package machines

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/enroll"
)

// pass lets the server do its rounds for d, in virtual time.
func (s *server) pass(d time.Duration) {
	for range d / interval {
		time.Sleep(interval)
		s.round()
		s.expire(s.w.Context(), time.Now())
	}
}

func TestTracker_M6_expiresAMachineOnlyWhenNothingSpeaksAgainstIt(t *testing.T) {
	t.Parallel()
	for name, hinder := range map[string]func(w *world, spot discovery.NodeRecord){
		"it has an open run":      func(w *world, spot discovery.NodeRecord) { w.busy = spot.Node.UUID },
		"it is at another server": func(w *world, spot discovery.NodeRecord) { w.nodes = append(w.nodes, spot) },
		"a server is missing":     func(w *world, _ discovery.NodeRecord) { w.nodes = nil },
		"the store is away":       func(w *world, _ discovery.NodeRecord) { w.failure = errors.New("no store") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { tryExpiry(newWorld(t), hinder) })
		})
	}
}

func tryExpiry(w *world, hinder func(*world, discovery.NodeRecord)) {
	state, s := w.service.State, w.server()
	w.add("kept")
	spot, err := state.Admit(enroll.Applicant{Name: "spot", RemoveAfter: time.Minute}, "", nil)
	if err := errors.Join(err, w.service.Announce(enroll.Server{Name: "a"})); err != nil {
		w.Fatal(err)
	}
	s.connect("a-server", "", enroll.Description{})
	s.connect("spot", spot.Hash, serving(spot.Hash, "p"))
	s.pass(2 * time.Minute)
	servers, node := w.nodes[:1:1], w.nodes[1]
	s.labels, w.nodes = nil, servers
	s.pass(50 * time.Second)
	hinder(w, node)
	s.pass(3 * time.Minute)
	if m := state.Roster().Find(spot.Hash); m == nil || m.IsRemoved() {
		w.Fatal("the machine has expired")
	}
	w.nodes, w.failure = servers, nil
	w.busy = identity.UUID{}
	s.pass(3 * time.Minute)
	if all := state.Roster().Machines; len(all) != 1 || all[0].Name != "kept" {
		w.Errorf("the roster is %+v", all)
	}
	if len(s.isSettled)+len(s.unsaved)+len(w.notes[noteID(&spot)].Data) > 0 {
		w.Errorf("these are left: %v, %v, %v", s.isSettled, s.unsaved, w.notes)
	}
	if len(w.lost) > 0 || s.resets != (resets{}) {
		w.Errorf("the expiry has ended the runs of %v, or reset connections: %+v", w.lost, s.resets)
	}
}

func TestTracker_M6_expiryEndsNoNodeThatIsBackWithANewKey(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	spot, err := w.service.State.Admit(enroll.Applicant{Name: "spot", RemoveAfter: time.Minute}, "", nil)
	if err != nil {
		t.Fatal(err)
	}
	s := w.server()
	s.connect("spot", spot.Hash, serving(spot.Hash, "p"))
	s.round()
	s.labels = nil
	if err := w.service.State.Expire([]*enroll.Machine{&spot}); err != nil {
		t.Fatal(err)
	}
	s.round()
	if len(w.nodes) != 1 || len(w.lost) > 0 || w.notes[noteID(&spot)].Data != nil {
		t.Errorf("the nodes are %v, the runs of %v are lost, and the record is %s", w.nodes, w.lost, w.notes[noteID(&spot)].Data)
	}
}

func TestTracker_M6_leavesTheStoreAloneWithoutEphemeralMachines(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.add("kept")
	w.server().expire(t.Context(), time.Now())
	if w.reads > 0 {
		t.Errorf("it reads the store %d times", w.reads)
	}
}

func TestAbsences_M6_countOnlyTimeWithASoundView(t *testing.T) {
	t.Parallel()
	var a absences
	now := time.Now()
	timeToExpiry := func(limit time.Duration, lacksServer bool) (d time.Duration) {
		now = now.Add(time.Hour) // The server has stood still.
		for a.advance(now, []string{"m"}, lacksServer); !a.hasLasted("m", limit); d += interval {
			now = now.Add(interval)
			a.advance(now, []string{"m"}, lacksServer)
		}
		return d
	}
	got := [...]time.Duration{timeToExpiry(time.Minute, false), timeToExpiry(time.Second, false), timeToExpiry(time.Minute, true)}
	if want := [...]time.Duration{time.Minute, returnGrace, maxServerWait + time.Minute - interval}; got != want {
		t.Errorf("a machine expires after %v, want %v", got, want)
	}
}

func TestTracker_M5_namesANodeThatDoesNotObey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		gpu, s := w.add("gpu"), w.server()
		c := enroll.Cordon{IsOn: true, By: "alice"}
		s.connect("new", gpu.Hash, enroll.Description{KeyHash: gpu.Hash, Cordon: &c})
		s.connect("old", gpu.Hash, serving(gpu.Hash, "p"))
		w.nodes[0].Actors, w.nodes[1].Actors = 1, 1
		got, err := s.SetCordon(t.Context(), gpu.ID(), c)
		if err != nil || len(got.Unconfirmed) != 1 || got.Unconfirmed[0].Name != "old" {
			t.Errorf("the cordon says %+v, %v", got, err)
		}
	})
}

func TestTracker_M5_cordonsNoUnknownOrRemovedMachine(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	removed, s := w.add("removed"), w.server()
	s.remove(removed)
	for _, id := range []string{"unknown", removed.ID()} {
		if _, err := s.SetCordon(t.Context(), id, enroll.Cordon{IsOn: true}); !errors.Is(err, enroll.ErrNoMachine) {
			t.Errorf("the cordon of %s ends with %v", id, err)
		}
	}
}

func TestTracker_M5_tellsANodeThatHasNotDescribedItself(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, node := newWorld(t), identity.New()
		told := 0
		w.bus = tappedBus{w.bus, func(subject string) {
			if subject == enroll.PolicySubject("default", node.String()) {
				told++
			}
		}}
		gpu, s := w.add("gpu"), w.server()
		s.labels = []string{Login{node, gpu.Hash}.Label()}
		s.round()
		s.sendCordons()
		if told > 0 {
			t.Error("the node hears of a cordon that its machine has never had")
		}
		if _, err := s.SetCordon(t.Context(), gpu.ID(), enroll.Cordon{IsOn: true, By: "alice"}); err != nil || told == 0 {
			t.Errorf("the node is told %d times, and the error is %v", told, err)
		}
	})
}
