package topic

import (
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// A tally counts the values of one topic, each once for every subscription of the node that it is for. Subscriptions have
// no contexts, so the node does not count them with the jobs of its actors. The mutex of the hub guards it.
type tally struct {
	waiting int64 // In inboxes.
	taken   int64 // From there, including those that a loop has yet to get.
	missed  int64
	// holders are the subscriptions that have taken several items at once, and may not have passed all to their loops.
	holders map[*Subscription]struct{}

	metered work.Counts // What the metrics have got.
}

// read returns the values that have been delivered or missed, and how many wait.
func (t *tally) read() (ended work.Counts, waiting int64) {
	var held int64
	for s := range t.holders {
		held += s.held.Load()
	}
	return work.Counts{Ended: t.taken - held + t.missed, Failed: t.missed}, t.waiting + held
}

// hold notes that s has taken so many values.
func (t *tally) hold(s *Subscription, values int64) {
	t.taken += values
	if values > 1 {
		if t.holders == nil {
			t.holders = make(map[*Subscription]struct{})
		}
		t.holders[s] = struct{}{}
		s.held.Store(values)
		s.isHolder = true
	}
}

// release undoes hold. The values that the loop of s has not got are not counted.
func (t *tally) release(s *Subscription) {
	if s.isHolder {
		t.taken -= s.held.Load()
		delete(t.holders, s)
		s.isHolder = false
	}
}

// Work implements [engine.Topics].
func (h *Hub) Work() (all []work.Actor) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for topic, r := range h.readers {
		ended, waiting := r.tally.read()
		name := work.TopicPrefix + topic
		all = append(all, work.Actor{Name: name, Work: work.Pool{Waiting: int(waiting), Ends: []work.Ends{{Counts: ended}}, CountID: r.id.UUID}})
		series, more := h.node.Observer.Meter.SeriesBeside(name), ended.Since(r.tally.metered)
		series.Count(work.Succeeded, more.Ended-more.Failed)
		series.Count(work.Failed, more.Failed)
		r.tally.metered.Add(more)
	}
	return all
}
