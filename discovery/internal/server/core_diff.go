package server

import (
	"slices"

	"github.com/tandem-actors/tandem/discovery/internal/wire"
	"github.com/tandem-actors/tandem/identity"
)

// diff answers a query that has a Diff (rule 17). slots are the live actors with the name, which diff reorders. It
// leaves out those of the node that asks, because that node does not count them either.
func (r *registry) diff(slots []*slot, asker identity.UUID, q *wire.Diff) ([]wire.FoundActor, *wire.Diff) {
	slots = slices.DeleteFunc(slots, func(s *slot) bool { return s.instance.head.Node.UUID == asker })
	if len(slots) > wire.MaxNamesakes {
		slices.SortFunc(slots, compareSlots)
		slots = slots[:wire.MaxNamesakes]
	}
	var sums wire.Sums
	var sizes [wire.Buckets]int
	for _, s := range slots {
		h := s.hash()
		sums.Add(h)
		sizes[h.Bucket()] += s.answerSize()
	}
	answer, known, room := new(wire.Diff), q.Known(), r.answerLimit
	var isSent [wire.Buckets]bool
	for bucket := int(q.From); bucket < wire.Buckets; bucket++ {
		if sums[bucket] == known[bucket] {
			continue
		}
		// The first bucket is sent even if it must be cut short, so that every answer makes progress.
		if room -= sizes[bucket]; room < 0 && len(answer.Buckets) > 0 {
			answer.From = uint8(bucket)
			break
		}
		answer.Buckets, isSent[bucket] = append(answer.Buckets, uint8(bucket)), true
	}
	if len(answer.Buckets) == 0 {
		return nil, answer
	}
	return r.newest(slices.DeleteFunc(slots, func(s *slot) bool { return !isSent[s.hash().Bucket()] })), answer
}

func (s *slot) hash() wire.ActorHash { return wire.HashActor(s.actor, s.registered) }

// answerSize returns how many bytes s takes in an answer.
func (s *slot) answerSize() int { return wire.AnswerSize(s.name, s.instance.head.Node.Name) }
