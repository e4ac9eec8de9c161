package dispatch

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
)

// maxParked is how many Await requests wait at a time. Further ones are answered at once.
const maxParked = 32 << 10

// readers has the clients that wait for runs to begin.
type readers struct {
	parked map[identity.UUID][]reader
	count  int
	due    map[identity.UUID]*attendance // For each run that needs a reader.
}

// A reader is an Await that has not been answered.
type reader struct {
	reply string
	until time.Time
}

func newReaders() readers {
	return readers{parked: make(map[identity.UUID][]reader), due: make(map[identity.UUID]*attendance)}
}

// await answers c at once unless its run waits. Then it parks c until that changes or some time has passed, if there is
// room and the reader has not left. An attached reader also keeps the run from being canceled as unattended.
func (s *queueState) await(c *call, r *queue.Await) {
	id := r.Run
	e := s.round.runAt(id)
	if e == nil {
		c.answer = refusal(queue.Unknown, "the queue has no run %v", id)
		c.answer.IsGatewayAway = r.Gateway != "" && !s.liveNames().isAlive[r.Gateway]
		return
	}
	c.answer.Run = publicRun(e)
	if !isQueued(e) {
		return
	}
	until := s.round.now.Add(queue.Park)
	if d := e.Waiting.Unattended; d > 0 && r.Attached { // A reader may leave without a word, so it must ask often.
		until = s.round.now.Add(min(d/2, choresEvery))
		s.attend(e, r, until)
	}
	if s.readers.count < maxParked && r.Left == 0 {
		s.readers.parked[id] = append(s.readers.parked[id], reader{c.reply, until})
		s.readers.count++
		c.reply = ""
	}
}

// wakeReaders answers the readers of the runs that no longer wait. If chores are due, it also answers those that have
// waited long enough, without a run.
func (s *queueState) wakeReaders(isDue bool) {
	for id, e := range s.round.writes {
		if len(s.readers.parked[id]) > 0 && !e.IsWaiting() {
			s.answerReaders(id, publicRun(e), func(reader) bool { return true })
		}
	}
	if !isDue {
		return
	}
	for id := range s.readers.parked {
		s.answerReaders(id, nil, func(r reader) bool { return !s.round.now.Before(r.until) })
	}
}

// answerReaders answers the readers of a run for which isDue returns true.
func (s *queueState) answerReaders(id identity.UUID, run *journal.Run, isDue func(reader) bool) {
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
