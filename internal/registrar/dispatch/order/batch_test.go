package order

import (
	"testing"
)

func TestBatch_O4_limitsNoRunOutsideIt(t *testing.T) {
	t.Parallel()
	limited := func(r *Run) { r.AtOnce = 1 }
	m := holding(annsRun(1, limited), annsRun(2, limited))
	if ready := m.Ready(annsSubqueue)["run"]; ready != 2 {
		t.Errorf("%d of two runs without a batch can begin", ready)
	}
}

func TestBatches_describesOnlyThoseWithTheID(t *testing.T) {
	t.Parallel()
	m := holding(annsRun(1, inBatch(1)), annsRun(2, inBatch(2)))
	if got := m.Batches(id(2)); len(got) != 1 || got[0].Key != (BatchKey{id(2), "ann"}) {
		t.Errorf("the batches are %+v", got)
	}
}

func TestObstacles_nameTheBatchOfARunWithoutAGroup(t *testing.T) {
	t.Parallel()
	m, key := holding(annsRun(1, inBatch(1))), BatchKey{id(1), "ann"}
	m.Set(key, Setting{Paused: true})
	if got := m.Obstacles(id(1), key); got != (Obstacles{IsPaused: true}) {
		t.Errorf("the obstacles are %+v", got)
	}
}
