package discovery

import (
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// diff answers a query that has a Diff (rule 17). slots are the live actors with the name, which diff reorders. It
// leaves out those of the node that asks, because that node does not count them either.
func (r *registry) diff(slots []*slot, asker identity.UUID, q *diff) ([]foundActor, *diff) {
	slots = slices.DeleteFunc(slots, func(s *slot) bool { return s.instance.head.Node.UUID == asker })
	if len(slots) > maxNamesakes {
		slices.SortFunc(slots, compareSlots)
		slots = slots[:maxNamesakes]
	}
	var sums bucketSums
	var sizes [numBuckets]int
	for _, s := range slots {
		h := s.hash()
		sums.Add(h)
		sizes[h.Bucket()] += s.answerSize()
	}
	answer := new(diff)
	known := q.Known()
	room := r.answerLimit
	var isSent [numBuckets]bool
	for bucket := int(q.From); bucket < numBuckets; bucket++ {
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

func (s *slot) hash() actorHash { return hashActor(s.actor, s.registered) }

// answerSize returns how many bytes s takes in an answer.
func (s *slot) answerSize() int { return answerSize(s.name, s.instance.head.Node.Name) }
