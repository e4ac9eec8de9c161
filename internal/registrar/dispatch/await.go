package dispatch

import (
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/journal"
)

// maxParked is how many Await requests wait at a time. Further ones are answered at once.
const maxParked = 32 << 10

// readers has the clients that wait for runs to begin.
type readers struct {
	parked map[identity.UUID][]reader
	count  int
	due    map[identity.UUID]time.Time // When each run that needs a reader is canceled.
}

// A reader is an Await that has not been answered.
type reader struct {
	reply string
	until time.Time
}

func newReaders() readers {
	return readers{parked: make(map[identity.UUID][]reader), due: make(map[identity.UUID]time.Time)}
}

// await keeps c while its run waits.
func (s *session) await(c *call) {
	id := c.Await.Run
	e := s.runAt(id)
	if e == nil {
		c.answer = refusal(queue.Unknown, "the queue has no run %v", id)
		return
	}
	c.answer.Run = publicRun(e)
	if !isQueued(e) {
		return
	}
	until := s.now.Add(queue.Park)
	if d := e.Waiting.Unattended; d > 0 && c.Await.Attached { // Nobody tells when the reader leaves, so it must ask often.
		until = s.now.Add(min(d/2, choresEvery))
		s.readers.due[id] = until.Add(choresEvery + d)
	}
	if s.readers.count < maxParked {
		s.readers.parked[id] = append(s.readers.parked[id], reader{c.reply, until})
		s.readers.count++
		c.reply = ""
	}
}

// wakeReaders answers the readers of the runs that no longer wait. If chores are due, it also answers those that have
// waited long enough, without a run.
func (s *session) wakeReaders(isDue bool) {
	for id, e := range s.writes {
		if len(s.readers.parked[id]) > 0 && !e.IsWaiting() {
			s.answerReaders(id, publicRun(e), func(reader) bool { return true })
		}
	}
	if !isDue {
		return
	}
	for id := range s.readers.parked {
		s.answerReaders(id, nil, func(r reader) bool { return !s.now.Before(r.until) })
	}
}

// answerReaders answers the readers of a run for which isDue returns true.
func (s *session) answerReaders(id identity.UUID, run *journal.Run, isDue func(reader) bool) {
	s.readers.parked[id] = slices.DeleteFunc(s.readers.parked[id], func(r reader) bool {
		if !isDue(r) {
			return false
		}
		s.cfg.answer(r.reply, queue.Answer{Run: run})
		s.readers.count--
		return true
	})
	if len(s.readers.parked[id]) == 0 {
		delete(s.readers.parked, id)
	}
}

// cancelUnattended cancels the runs that have been without a reader for too long.
func (s *session) cancelUnattended() {
	var ids []identity.UUID
	for id, due := range s.readers.due {
		if !s.now.Before(due) {
			ids = append(ids, id)
			delete(s.readers.due, id)
		}
	}
	if len(ids) == 0 {
		return
	}
	by := identity.ActorID{Name: s.cfg.Name, UUID: identity.New()}
	s.sweeps = append(s.sweeps, &sweep{ids: ids, apply: func(e *store.Entry) bool {
		if _, hasReader := s.readers.due[e.ID()]; isQueued(e) && !hasReader {
			s.end(e, ending{state: journal.RunCanceled, canceller: by, reason: fmt.Sprintf("nobody was attached for %v", e.Waiting.Unattended)})
		}
		return true
	}})
}
