package journal

import (
	"math"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

func TestPoolLoads_ofAnEarlierReleaseComeFromItsContexts(t *testing.T) {
	t.Parallel()
	pool, other := identity.ActorID{Name: "p", UUID: identity.New()}, identity.ActorID{Name: "q", UUID: identity.New()}
	b := batch{Pools: []Pool{{Actor: pool, Busy: 1, Waiting: 2, Share: 1.5}, {Actor: other, Busy: 1, Waiting: 3}}, Events: []Event{
		{Actor: other, Endpoint: "run"}, {Actor: pool, Endpoint: spread.Endpoint}, {Actor: pool, Endpoint: "runs"}, {Actor: pool, Endpoint: "waits"},
	}}
	loads := b.poolLoads("p")
	if l := loads[0]; !l.IsOld || l.Work.Waiting != 1.5 || len(l.Work.Jobs) != 1 || l.Work.Jobs[0].Endpoint != "runs" || l.Work.Jobs[0].CPU != nil {
		t.Errorf("got %+v, want 1.5 waiting jobs, and one that runs without figures", l)
	}
	if l := loads[1]; l.Work.Waiting != 3 || l.Work.Jobs != nil {
		t.Errorf("got %+v, want 3 waiting jobs and no list", l)
	}
}

func TestAnswerPools_measuresOnlyTheNamedPoolWithinItsLimits(t *testing.T) {
	t.Parallel()
	n := NewNode(identity.NodeID{Name: "n", UUID: identity.New()})
	measured := make(map[string]int)
	for _, name := range []string{"p", "p", "q"} {
		actor := identity.ActorID{Name: name, UUID: identity.New(), Node: n.id}
		n.AddPoolWork(actor.UUID, func() Pool { return Pool{Actor: actor} }, func(withJobs bool) work.Pool {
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
	for _, l := range got.poolLoads("p") {
		jobs += len(l.Work.Jobs)
		if l.IsOld || len(l.Work.Waits) != maxWaits {
			t.Errorf("pool %s has %d waits; old: %t", l.Actor.Name, len(l.Work.Waits), l.IsOld)
		}
	}
	if jobs != maxBatch || measured["p"] > maxBatch || measured["q"] > 0 {
		t.Errorf("%d jobs, of which %v were measured; want %d of p", jobs, measured, maxBatch)
	}
}

func TestBatch_refusesImpossibleWorkOfPools(t *testing.T) {
	t.Parallel()
	node := identity.NodeID{Name: "n", UUID: identity.New()}
	for i, w := range []*work.Pool{
		nil,
		{Waiting: math.NaN()},
		{Waiting: -1},
		{Waiting: math.Inf(1)},
		{Jobs: []work.Job{{Since: time.Unix(1<<40, 0)}}},
		{Jobs: []work.Job{{Memory: -1}}},
		{Jobs: []work.Job{{CPU: new(-time.Second)}}},
	} {
		b := batch{Version: wireVersion, Node: node, PoolWork: []*work.Pool{w}}
		if err := b.check(node.UUID.String()); (err == nil) != (i == 0) {
			t.Errorf("%+v: %v", w, err)
		}
	}
}
