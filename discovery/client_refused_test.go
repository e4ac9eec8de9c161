package discovery

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// E6: that nobody listens is no proof as long as servers may not have heard of
// each other's subscriptions; afterwards it is, at once.
func TestFind_A04_newcomersAreAskedAgain(t *testing.T) {
	inBubble(t, func(w *world) {
		n, node := w.node("n"), aNode("late")
		bus := w.attach()
		time.AfterFunc(propagationWait/2, func() {
			_, err := bus.Subscribe(n.subjects.probe(node.UUID), "", func(_, reply string, _ []byte) {
				_ = bus.Publish(reply, "", (&message{Kind: kindAlive, Has: true, Update: &update{Head: head{Node: node}}}).encode())
			})
			if err != nil {
				w.Error(err)
			}
		})
		e := Entry{Actor: identity.ActorID{Name: "bob", UUID: identity.New(), Node: node}, Registered: time.Now()}
		if lives, err := n.verify(w.Context(), e, probeTries); !lives || err != nil {
			w.Errorf("a newcomer: %v, %v, want it alive", lives, err)
		}
		wait(2 * newFor)
		for _, old := range []bool{true, false} {
			gone, start, want := Entry{Actor: identity.ActorID{Name: "eve", UUID: identity.New()}}, time.Now(), propagationWait
			gone.Actor.Node = aNode("gone")
			if gone.Registered = start; old {
				gone.Registered, want = start.Add(-newFor), 0
			}
			if lives, _ := n.verify(w.Context(), gone, probeTries); lives {
				w.Error("who is gone lives")
			}
			if d := time.Since(start); d < want || d > want+2*retryDelay {
				w.Errorf("old %v: it took %v, want about %v", old, d, want)
			}
		}
	})
}
