package dispatch

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// This file has the messages with several starts. Each start becomes a call of its own, so a round treats it as any other.

// A sharedCall is what the calls from one [queue.Adds] have in common.
type sharedCall struct {
	calls   []call
	inOrder bool
}

// splitAdds returns the calls for the starts of r.
func splitAdds(r *queue.Adds, sent time.Time, sender identity.UUID, reply string) *sharedCall {
	m := &sharedCall{calls: make([]call, len(r.All)), inOrder: r.InOrder}
	for i, data := range r.All {
		own, add := &m.calls[i], new(queue.Add)
		*own = call{request: add, sent: sent, sender: sender, message: m}
		if err := queue.Unmarshal(data, add); err != nil {
			*add, own.answer = queue.Add{}, refusal(queue.Invalid, "the start cannot be read: %v", err)
		}
		if i > 0 && r.InOrder {
			own.follows = &m.calls[i-1]
		}
	}
	m.calls[len(m.calls)-1].reply = reply // The last one sends all answers.
	return m
}

// appendTo appends c to the calls of a round, or else those that its message has.
func (c *call) appendTo(calls []*call) []*call {
	if c.message == nil {
		return append(calls, c)
	}
	for i := range c.message.calls {
		calls = append(calls, &c.message.calls[i])
	}
	return calls
}

// addFor handles the start a, which is the request of c.
func (s *queueState) addFor(c *call, a *queue.Add) {
	if c.follows != nil && c.follows.answer.Refusal != 0 {
		c.answer = c.follows.answer
		return
	}
	if a.Way != queue.Enqueue {
		c.answer = s.addOutside(a, c.sender)
		return
	}
	expected := a.Queued()
	c.answer = s.add(a)
	c.isAsExpected = c.answer.Run != nil && *c.answer.Run == expected
}

// answers returns the answers to the starts of m. They lack the runs that the sender knows.
func (m *sharedCall) answers() []queue.Added {
	all := make([]queue.Added, 0, len(m.calls))
	for i := range m.calls {
		a := &m.calls[i].answer
		if m.calls[i].isAsExpected {
			all = append(all, queue.Added{ID: a.Run.ID})
			continue
		}
		all = append(all, queue.Added{Run: a.Run, Refusal: a.Refusal, Why: a.Why})
		if m.inOrder && a.Refusal != 0 {
			break
		}
	}
	return all
}
