// Package alarm serves very many alarms with one timer of the runtime.
//
// A timer for each would slow the whole process down: whenever a timer that was reset becomes due, the runtime visits all
// others of its processor. An alarm also takes a third of the memory.
package alarm

import (
	"container/heap"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/actor/shutdown"
)

// A Ringer is told that its alarm is due.
type Ringer interface {
	Ring() // Must not block, because later alarms wait for it.
}

// An Alarm belongs to one [Clock], whose mutex guards it. The zero value is not set.
type Alarm struct {
	ringer Ringer        // nil unless the alarm is set.
	due    time.Duration // Since the epoch of the clock.
	index  int           // In the heap of the clock.
}

// A Clock rings alarms. It is safe for concurrent use, and its zero value is ready.
type Clock struct {
	mu     sync.Mutex // Guards what follows. No other lock is taken while it is held.
	epoch  time.Time
	alarms alarmHeap
	timer  *time.Timer // Fires no later than the first alarm is due. It is nil if there is none.
}

// Set makes a ring r once after d, in place of its earlier setting.
func (c *Clock) Set(a *Alarm, d time.Duration, r Ringer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.alarms) == 0 {
		c.epoch = time.Now()
	}
	a.due = time.Since(c.epoch) + shutdown.Clamp(d)
	if a.ringer == nil {
		heap.Push(&c.alarms, a)
	} else {
		heap.Fix(&c.alarms, a.index)
	}
	a.ringer = r
	if a.index == 0 {
		c.wind()
	}
}

// Clear undoes Set, unless the alarm has rung or is about to.
func (c *Clock) Clear(a *Alarm) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a.ringer != nil {
		heap.Remove(&c.alarms, a.index)
	}
	if len(c.alarms) == 0 {
		c.wind()
	}
}

// wind sets the timer for the first alarm. c.mu is held.
func (c *Clock) wind() {
	if c.timer != nil {
		c.timer.Stop()
	}
	if len(c.alarms) == 0 {
		c.alarms, c.timer = nil, nil
		return
	}
	c.timer = time.AfterFunc(c.alarms[0].due-time.Since(c.epoch), func() {
		for r := c.takeDue(); r != nil; r = c.takeDue() {
			r.Ring()
		}
	})
}

// takeDue removes an alarm that is due, and returns its ringer. If there is none, it sets the timer and returns nil.
func (c *Clock) takeDue() Ringer {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.alarms) == 0 || c.alarms[0].due > time.Since(c.epoch) {
		c.wind()
		return nil
	}
	r := c.alarms[0].ringer
	heap.Pop(&c.alarms)
	return r
}

// An alarmHeap implements [heap.Interface] for the alarms that are set.
type alarmHeap []*Alarm

func (h *alarmHeap) Len() int           { return len(*h) }
func (h *alarmHeap) Less(i, j int) bool { return (*h)[i].due < (*h)[j].due }

func (h *alarmHeap) Swap(i, j int) {
	all := *h
	all[i], all[j] = all[j], all[i]
	all[i].index, all[j].index = i, j
}

func (h *alarmHeap) Push(x any) {
	a := x.(*Alarm)
	a.index, *h = len(*h), append(*h, a)
}

func (h *alarmHeap) Pop() any {
	last := len(*h) - 1
	a := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	a.ringer = nil
	return a
}
