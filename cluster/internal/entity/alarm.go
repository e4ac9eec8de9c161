package entity

import (
	"container/heap"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster/internal/shutdown"
)

// An alarm is the time at which an entity is next checked for being idle. It takes a fifth of the memory of a timer.
// The mutex of its [alarmClock] guards it.
type alarm struct {
	due   time.Duration // See [Host.now].
	index int32         // In the heap of the clock.
	isSet bool
}

// An alarmClock serves the alarms of all entities of a host with one timer.
type alarmClock struct {
	now  func() time.Duration
	ring func(*entity) // Must not block.

	mu     sync.Mutex // Guards what follows. It is locked after the mutex of an entity.
	alarms alarmHeap
	timer  *time.Timer // Fires no later than the first alarm is due. It is nil if there is none.
}

// set sets the alarm of e, which is not set, to ring once after d.
func (c *alarmClock) set(e *entity, d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.alarm = alarm{due: c.now() + shutdown.Clamp(d), isSet: true}
	heap.Push(&c.alarms, e)
	if e.alarm.index == 0 {
		c.wind()
	}
}

// clear undoes set, unless the alarm has rung or is about to.
func (c *alarmClock) clear(e *entity) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.alarm.isSet {
		heap.Remove(&c.alarms, int(e.alarm.index))
	}
	if len(c.alarms) == 0 {
		c.wind()
	}
}

// wind sets the timer for the first alarm. c.mu is held.
func (c *alarmClock) wind() {
	if c.timer != nil {
		c.timer.Stop()
	}
	if len(c.alarms) == 0 {
		c.alarms, c.timer = nil, nil
		return
	}
	c.timer = time.AfterFunc(c.alarms[0].alarm.due-c.now(), func() {
		for e := c.takeDue(); e != nil; e = c.takeDue() {
			c.ring(e)
		}
	})
}

// takeDue removes an alarm that is due, and returns its entity. If there is none, it sets the timer and returns nil.
func (c *alarmClock) takeDue() *entity {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.alarms) == 0 || c.alarms[0].alarm.due > c.now() {
		c.wind()
		return nil
	}
	return heap.Pop(&c.alarms).(*entity)
}

// An alarmHeap implements [heap.Interface] for entities whose alarm is set.
type alarmHeap []*entity

func (h *alarmHeap) Len() int           { return len(*h) }
func (h *alarmHeap) Less(i, j int) bool { return (*h)[i].alarm.due < (*h)[j].alarm.due }

func (h *alarmHeap) Swap(i, j int) {
	all := *h
	all[i], all[j] = all[j], all[i]
	all[i].alarm.index, all[j].alarm.index = int32(i), int32(j)
}

func (h *alarmHeap) Push(x any) {
	e := x.(*entity)
	e.alarm.index, *h = int32(len(*h)), append(*h, e)
}

func (h *alarmHeap) Pop() any {
	last := len(*h) - 1
	e := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	e.alarm.isSet = false
	return e
}
