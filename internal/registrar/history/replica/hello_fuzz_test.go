package replica

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Two of three voters agree, and the data is the hello of the third.
func FuzzHello_removesNoVoterThatAnswers(f *testing.F) {
	r := store.Roster{Group: identity.UUID{1}, Generation: 1}
	for id := range uint64(3) {
		r.Members = append(r.Members, store.Member{ID: id + 1, IsVoter: true})
	}
	helloOf := func(member uint64) hello {
		return hello{Log: store.LogState{Roster: r, Member: member, Applied: 7}, Leader: 1, IsAble: true}
	}
	for _, h := range []hello{helloOf(3), helloOf(4), {IsAble: true}} {
		f.Add(store.Marshal(h))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var h hello
		if store.Unmarshal(data, &h) != nil {
			return
		}
		v := viewOf(3, []hello{helloOf(1), helloOf(2), h})
		if _, ok := v.founding(); ok && v.best().ID == v.self.ID || v.isCopy() {
			t.Errorf("after %+v, the leader gives up its group", h)
		}
		if c := v.nextChange(r, nil); c != nil && c.GetNodeId() < 3 {
			t.Errorf("after %+v, the leader proposes %v", h, c)
		}
	})
}
