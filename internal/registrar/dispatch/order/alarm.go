package order

import (
	"cmp"
	"container/heap"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Alarms has the times at which runs need another look. Runs that are not due cost no work. An alarm that was removed
// may still be returned if its run has got a new one. The zero value is empty.
type Alarms struct {
	heap    alarmHeap
	removed map[identity.UUID]bool // Their alarms stay in the heap until they are half of it.
}

type alarm struct {
	at  int64 // Unix microseconds.
	run identity.UUID
}

const alarmCost = 24

// Size returns roughly how many bytes of memory the alarms take that are not removed.
func (a *Alarms) Size() int { return alarmCost * max(0, len(a.heap)-len(a.removed)) }

// Add adds an alarm for a run.
func (a *Alarms) Add(run identity.UUID, at time.Time) {
	delete(a.removed, run)
	heap.Push(&a.heap, alarm{at.Add(time.Microsecond - 1).UnixMicro(), run})
}

// Remove cancels the alarms of a run. Searching the heap would be slow, so the run is only marked. The heap is
// compacted once the marks exceed half of its size.
func (a *Alarms) Remove(run identity.UUID) {
	if a.removed == nil {
		a.removed = make(map[identity.UUID]bool)
	}
	a.removed[run] = true
	if 2*len(a.removed) > len(a.heap) {
		a.heap = slices.DeleteFunc(a.heap, func(x alarm) bool { return a.removed[x.run] })
		a.removed = nil
		heap.Init(&a.heap)
	}
}

// MoveAll sets all alarms to one time. The heap is rebuilt, because ties are ordered by run id.
func (a *Alarms) MoveAll(at time.Time) {
	for i := range a.heap {
		a.heap[i].at = at.UnixMicro()
	}
	heap.Init(&a.heap)
}

// Next returns the time of the first alarm, if there is any.
func (a *Alarms) Next() (_ time.Time, ok bool) {
	if len(a.heap) == 0 {
		return time.Time{}, false
	}
	return time.UnixMicro(a.heap[0].at), true
}

// TakeDue pops due alarms, and returns up to limit distinct runs. Alarms that were marked as removed are discarded.
func (a *Alarms) TakeDue(now time.Time, limit int) (runs []identity.UUID) {
	isTaken := make(map[identity.UUID]bool)
	for len(runs) < limit && len(a.heap) > 0 && a.heap[0].at <= now.UnixMicro() {
		if run := a.heap[0].run; !a.removed[run] && !isTaken[run] {
			isTaken[run] = true
			runs = append(runs, run)
		}
		heap.Pop(&a.heap)
	}
	return runs
}

// An alarmHeap implements heap.Interface.
type alarmHeap []alarm

func (h *alarmHeap) Len() int      { return len(*h) }
func (h *alarmHeap) Swap(i, j int) { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }

func (h *alarmHeap) Less(i, j int) bool {
	a, b := (*h)[i], (*h)[j]
	return cmp.Or(cmp.Compare(a.at, b.at), compare(a.run, b.run)) < 0
}

func (h *alarmHeap) Push(x any) {
	next, _ := x.(alarm)
	*h = append(*h, next)
}

// Pop removes the last alarm. It returns nil, because TakeDue has read the alarm before.
func (h *alarmHeap) Pop() any {
	*h = (*h)[:len(*h)-1]
	return nil
}
