package dispatch

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// witnessWithoutActors makes the registrars know a node that takes no runs.
func (w *world) witnessWithoutActors(isAlive bool) identity.ActorID {
	node := identity.NodeID{Name: "other", UUID: identity.New()}
	w.cfg.Nodes = func() (map[identity.NodeID]bool, error) { return map[identity.NodeID]bool{node: isAlive}, nil }
	return identity.ActorID{Node: node}
}

func TestWitness_Q24ADeadNodeHoldsUpNoRun(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.witnessWithoutActors(false)
		w.add()
		w.restart()
		w.shows(a, new(queue.Position))
		w.pass(reconnectWithin)
		w.works(a)
	})
}

func TestWitness_Q24ANodeWithoutActorsIsAskedOnlyAfterARestart(t *testing.T) {
	inWorld(t, func(w *world) {
		other := w.witnessWithoutActors(true)
		w.add()
		w.pass(maintainEvery)
		if w.notice(other).AsksPosition {
			w.Error("the node is asked although it takes no runs")
		}
		w.restart()
		w.pass(0)
		if !w.notice(other).AsksPosition {
			w.Error("the node is not asked, although its actors may not be known yet")
		}
	})
}

func TestWitness_isAskedOnceASecond(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.add()
		asked := 0
		for range 2 * maintainEvery / offerEvery {
			w.pass(offerEvery)
			if w.notice(a).AsksPosition {
				asked++
			}
		}
		if asked != 2 {
			w.Errorf("the node is asked %d times in two seconds, want twice", asked)
		}
	})
}
