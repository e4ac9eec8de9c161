package topic

import (
	"context"
	"maps"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// maxAuthors bounds the names of entities and singletons that an inbox remembers.
const maxAuthors = 65536

// A holder is the newest term of a name that has published a key.
type holder struct {
	fence     uint64
	publisher identity.UUID
	since     time.Time
}

// isInOrder reports whether a value of k from that author may be delivered. It may not after one of a successor. Before
// the first value of a successor, isInOrder waits for those of the earlier term, and releases the mutex meanwhile.
func (s *source) isInOrder(ctx context.Context, k *inbox, by author) bool {
	if by.fence == 0 {
		return true
	}
	last := k.holders[by.nameHash]
	if earlier := s.reader.sources[last.publisher]; by.fence > last.fence && earlier != nil && earlier != s {
		if !s.awaitEarlier(ctx, earlier) && !earlier.isDoubted {
			k.doubt(0) // Here is the gap, if there is one.
		}
		last = k.holders[by.nameHash]
	}
	if by.fence == last.fence {
		return true
	}
	// Fencing numbers may go back when a wrong clock is corrected, so a higher one does not count forever.
	if by.fence < last.fence && time.Since(last.since) < idleTimeout {
		return last.publisher == s.publisher.UUID
	}
	if k.holders == nil || len(k.holders) >= maxAuthors {
		k.holders = make(map[uint64]holder)
	}
	k.holders[by.nameHash] = holder{by.fence, s.publisher.UUID, time.Now()}
	return true
}

// awaitEarlier waits until all has arrived that another source has published so far, and reports false if that takes
// too long. One wait covers all messages that s had received before it, so many moves need few round trips.
func (s *source) awaitEarlier(ctx context.Context, earlier *source) bool {
	if earlier.isWaiting { // The two might wait for each other. It is alive, so its late values will be counted.
		return true
	}
	_, received, unread := s.task.Traffic()
	if covered, ok := s.covered[earlier]; ok && received-unread <= covered {
		return true
	}
	limited, cancel := context.WithTimeout(ctx, silenceWait)
	defer cancel()
	s.isWaiting = true
	defer func() { s.isWaiting = false }()
	if !earlier.awaitMark(limited, earlier.requestMark()) {
		earlier.isSilent = true
		return false
	}
	maps.DeleteFunc(s.covered, func(_ *source, covered uint64) bool { return covered < received-unread })
	s.covered[earlier] = received
	return true
}
