package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// addOld adds a registrar that answers as one of release 0.4 with an empty history.
func (w *world) addOld(name string) {
	self, bus := Registrar{name, identity.New()}, w.memory.Attach()
	w.Cleanup(func() { bus.Close() })
	const hasQueue, leads = 25, 26 // Keys of its answer.
	_, err := bus.Subscribe(namespace.Of(identity.DefaultRealm)+"reg.history."+self.ID.String(), "", func(_, reply string, _ []byte) {
		_ = bus.Publish(reply, "", store.Marshal(map[int]bool{hasQueue: true, leads: true}))
	})
	w.check(err)
	w.change(func() { w.alive = append(w.alive, &registrar{Store: &Store{cfg: Config{Self: self}}}) })
}

// The writer of failed calls repeats a write until it succeeds, and takes no further calls meanwhile.
func TestWrite_confirmsOnlyFailedCallsBesideAnEarlierRelease(t *testing.T) {
	inGroup(t, 0, func(w *world, _ []*registrar) {
		w.voters = 3
		w.addOld("old0")
		w.addOld("old1")
		r := w.start("new", w.TempDir())
		w.pass(10 * time.Second)
		if err := r.Write(w.Context(), entries(ended(waitingRun()))); !errors.Is(err, errFollowing) {
			w.Fatalf("the write of a run gives %v", err)
		}
		for range 2 {
			w.check(r.Write(w.Context(), entries(store.CallEntry(&journal.RunRecord{Run: journal.Run{ID: identity.New(), State: journal.RunFailed}}))))
		}
		w.pass(time.Second)
		if calls, _, err := r.Calls(w.Context(), journal.RunQuery{Limit: 9}); len(calls) != 2 || err != nil {
			w.Errorf("it lists %d calls, %v", len(calls), err)
		}
	})
}

func failedCall() *store.Entry {
	return store.CallEntry(&journal.RunRecord{Run: journal.Run{ID: waitingRun().ID(), State: journal.RunFailed}})
}

func TestPut_deliversAFailedCallWhenTheMajorityIsBack(t *testing.T) {
	inGroup(t, 3, func(w *world, _ []*registrar) {
		r, call := w.commit(), failedCall()
		w.isolate(r[2])
		r[2].Put(entries(call), nil)
		w.pass(10 * time.Second)
		w.heal()
		w.await("the others have the call", func() bool { return r[0].file.Get(call.ID()) != nil })
	})
}
