package journal

import (
	"strconv"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// countedJobs is a WorkSource with so many ended jobs for each name.
type countedJobs map[string]int64

func (c countedJobs) Ends() (map[string]work.Pool, bool) {
	all := make(map[string]work.Pool)
	for name, n := range c {
		all[name] = work.Pool{CountID: identity.UUID{1}, Ends: []work.Ends{{Endpoint: "f", Counts: work.Counts{Ended: n}}}}
	}
	return all, false
}

func (countedJobs) CountPool(string) func() { return func() {} }

// Load gives the name jobsOf a running job, which is the deepest part of an answer.
func (countedJobs) Load(jobsOf string, _ func(string) bool) map[string]*work.Actor {
	all := make(map[string]*work.Actor)
	if jobsOf != "" {
		opener := identity.ActorID{Name: "ann", UUID: identity.New(), Node: identity.NodeID{Name: "n", UUID: identity.New()}}
		all[jobsOf] = &work.Actor{Name: jobsOf, Work: work.Pool{Jobs: []work.Job{{Opener: opener}}}}
	}
	return all
}

func TestAnswerPools_reportsEachJobOnce(t *testing.T) {
	t.Parallel()
	n, counts := NewNode(identity.NodeID{Name: "n", UUID: identity.New()}), countedJobs{"entity:keys": 5, "go": 1}
	n.Work = counts
	for range 2 { // As during a reload.
		actor := identity.ActorID{Name: "kind:keys", UUID: identity.New()}
		n.AddPool(actor.UUID, func() Pool { return Pool{Actor: actor} }, func(bool) work.Pool { return work.Pool{} })
	}
	counts["entity:keys"] = 7
	var b batch
	n.answerPools(&question{}, &b)
	if first, second := b.PoolWork[0], b.PoolWork[1]; first.Ends[0].Ended != 7 || len(second.Ends) > 0 {
		t.Errorf("the pools report %+v and %+v, want 7 jobs", first, second)
	}
	if len(b.Actors.All) != 1 {
		t.Errorf("the other names are %+v", b.Actors)
	}
}

func TestAnswerPools_saysWhenNamesAreLeftOutAndKeepsTheOneAskedFor(t *testing.T) {
	t.Parallel()
	n, counts := NewNode(identity.NodeID{Name: "n", UUID: identity.New()}), countedJobs{"zebra": 1}
	n.Work = counts
	for i := range 2 * maxActors {
		counts[strconv.Itoa(i)] = 1
	}
	var sent, got batch
	n.answerPools(&question{JobsOf: "zebra"}, &sent)
	data, _ := encoder.Marshal(&sent)
	if err := decoder.Unmarshal(data, &got); err != nil || !got.Actors.IsPartial || got.Actors.All[0].Name != "zebra" {
		t.Errorf("got %+v, %v", got.Actors, err)
	}
}
