package dispatch

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/unattended"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestUnattended_leavesOutTheTimeWithoutAServer(t *testing.T) {
	t.Parallel()
	const limit = 5 * time.Second
	const longest = unattended.MaxGatewayAway + unattended.Reconnect
	for name, c := range map[string]struct {
		left           queue.Leaving
		gateway, other bool // Whether each is alive.
		fault          func(*world)
		want           time.Duration
	}{
		"the client has left":         {queue.Disconnected, true, false, nil, limit},
		"the client has vanished":     {queue.Vanished, true, true, nil, limit},
		"the server is cut off":       {queue.Vanished, true, false, nil, longest},
		"the server was frozen":       {queue.Disconnected, true, true, func(w *world) { w.pass(time.Hour) }, unattended.Reconnect},
		"the server has restarted":    {0, true, true, (*world).newTerm, unattended.Notice},
		"another server has the term": {0, false, true, (*world).newTerm, unattended.MaxGatewayAway + unattended.Notice},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.cfg.Nodes = func() (map[identity.NodeID]bool, error) {
					return map[identity.NodeID]bool{{Name: "gate"}: c.gateway, {Name: "other"}: c.other}, nil
				}
				run := journal.Run{ID: identity.New(), By: "alice", Actor: identity.ActorID{Name: "farm"}}
				waiting := queue.Waiting{Request: []byte{0}, Size: 1, Unattended: limit, Gateway: "gate"}
				if a := w.ask(&queue.Add{Record: journal.RunRecord{Run: run}, Waiting: waiting, Checked: true}); a.Refusal != 0 {
					w.Fatal(a.Why)
				}
				w.ask(&queue.Await{Run: run.ID, Attached: true, Gateway: "gate", Left: c.left})
				if c.fault != nil {
					c.fault(w)
				}
				begun := time.Now()
				for w.entries[run.ID].IsWaiting() && time.Since(begun) < time.Hour {
					w.pass(time.Second)
				}
				if got := time.Since(begun); got < c.want || got > c.want+3*time.Second {
					w.Errorf("the run was canceled after %v, want %v", got, c.want)
				}
			})
		})
	}
}

func needsReader(limit time.Duration, gateway string) option {
	return func(a *queue.Add) { a.Waiting.Unattended, a.Waiting.Gateway = limit, gateway }
}

func TestUnattended_countsAllTimeForAClientWithoutAGateway(t *testing.T) {
	inWorld(t, func(w *world) {
		id := w.add(needsReader(5*time.Second, ""))
		w.live(4 * time.Second)
		w.is(journal.RunQueued, id)
		w.live(time.Second)
		w.is(journal.RunCanceled, id)
	})
}

func TestUnattended_aGatewayIsUpIfAnyOfItsInstancesIs(t *testing.T) {
	inWorld(t, func(w *world) {
		nodes := make(map[identity.NodeID]bool)
		for i := range 20 {
			nodes[identity.NodeID{Name: "gate", UUID: identity.New()}] = i == 0
		}
		w.cfg.Nodes = func() (map[identity.NodeID]bool, error) { return nodes, nil }
		id := w.add(needsReader(10*time.Second, "gate"))
		w.live(10 * time.Second)
		w.is(journal.RunCanceled, id)
	})
}

func TestUnattended_aRunWithAReaderKeepsItsWholeLimit(t *testing.T) {
	inWorld(t, func(w *world) {
		const limit = time.Second
		a, id := w.join("a", "job"), w.add(needsReader(limit, ""))
		for range 5 {
			w.ask(&queue.Await{Run: id, Attached: true})
			w.pass(maintainEvery)
		}
		if got := w.ask(wants(a, 1)).Assigned; len(got) != 1 || got[0].Waiting.Unattended != limit {
			w.Errorf("the node gets %+v, want the run with a limit of %v", got, limit)
		}
	})
}
