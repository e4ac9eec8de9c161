package replica

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// The data arrives as a piece, as a message, and as a message of Raft.
func FuzzMessage_losesNoCommittedRun(f *testing.F) {
	for _, q := range []*question{
		{After: new(identity.UUID)},
		{Get: []identity.UUID{{1}}},
		{Commit: &store.Command{Entries: entries(waitingRun(), nil), IsImport: true}},
	} {
		f.Add(store.Marshal(message{Call: 1, Question: q, Home: "a"}))
	}
	f.Add(store.Marshal(piece{Message: 1, Size: 9, Data: []byte("half")}))
	f.Add([]byte("\x08\x08\x10\x01\x18\x02\x20\x09\x40\x01")) // A heartbeat from a later Raft term.
	f.Fuzz(func(t *testing.T, data []byte) {
		inGroup(t, 1, func(w *world, all []*registrar) {
			r, run := all[0], waitingRun()
			w.commit(run)
			member := r.nodeState().Member
			address := addressOf(member)
			_ = r.bus.Publish(r.link.prefix+address, "", data)
			r.link.send(address, message{Raft: data})
			var m message
			if store.Unmarshal(data, &m) == nil {
				if m.Question != nil {
					m.Question.Member = member // No mutation would guess it.
				}
				r.link.send(address, m)
			}
			w.pass(time.Second)
			if r.file.Get(run.ID()) == nil {
				w.Error("the run is gone")
			}
		})
	})
}
