package journal

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

func TestAnswerPools_measuresOnlyTheNamedPoolWithinItsLimits(t *testing.T) {
	t.Parallel()
	n := NewNode(identity.NodeID{Name: "n", UUID: identity.New()})
	measured := make(map[string]int)
	for _, name := range []string{"p", "p", "q"} {
		actor := identity.ActorID{Name: name, UUID: identity.New(), Node: n.id}
		n.AddPool(actor.UUID, func() Pool { return Pool{Actor: actor} }, func(withJobs bool) work.Pool {
			w := work.Pool{Waits: make([]work.Wait, 1000)}
			for withJobs && len(w.Jobs) < 1000 {
				w.Jobs = append(w.Jobs, work.Job{Since: time.Now(), Measure: func(*work.Job) { measured[name]++ }})
			}
			return w
		})
	}
	var sent, got batch
	n.answerPools(&question{JobsOf: "p"}, &sent)
	if err := decoder.Unmarshal(must.Get(encoder.Marshal(sent)), &got); err != nil {
		t.Fatal(err)
	}
	jobs := 0
	for _, l := range got.poolLoads() {
		jobs += len(l.Work.Jobs)
		if len(l.Work.Waits) != maxWaits {
			t.Errorf("pool %s has %d waits", l.Actor.Name, len(l.Work.Waits))
		}
	}
	if jobs != maxBatch || measured["p"] > maxBatch || measured["q"] > 0 {
		t.Errorf("%d jobs, of which %v were measured; want %d of p", jobs, measured, maxBatch)
	}
}

func TestBatch_refusesImpossibleWorkOfPools(t *testing.T) {
	t.Parallel()
	node := identity.NodeID{Name: "n", UUID: identity.New()}
	for i, w := range []work.Pool{
		{},
		{Waiting: -1},
		{Jobs: []work.Job{{Since: time.Unix(1<<40, 0)}}},
		{Jobs: []work.Job{{Memory: -1}}},
		{Jobs: []work.Job{{CPU: new(-time.Second)}}},
	} {
		b := batch{Version: wireVersion, Node: node, PoolWork: []work.Pool{w}}
		if err := b.check(node.UUID.String()); (err == nil) != (i == 0) {
			t.Errorf("%+v: %v", w, err)
		}
	}
}
