package queue

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

// This file lets a node ask the servers about the name under which another calls it. The queue never sees such work.

const (
	// openFor is how long a node relies on the answer [OpenName], and how long it does not ask again after no answer.
	openFor = 5 * time.Second
	// maxPassed limits the callers that a node remembers. Then it forgets all.
	maxPassed = 64 << 10
)

// A namedCaller is a node that acts as an owner. An empty owner stands for all.
type namedCaller struct {
	node  identity.UUID
	owner string
}

// passedNames has the callers that the servers have accepted before, and until when they need no further question.
type passedNames struct {
	mu    sync.Mutex
	until map[namedCaller]time.Time
}

func (p *passedNames) find(c namedCaller) (hasPassed, isFresh bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, mayAny := p.until[namedCaller{node: c.node}]
	until, hasPassed := p.until[c]
	return hasPassed, mayAny || time.Now().Before(until)
}

func (p *passedNames) add(c namedCaller, freshFor time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.until == nil || len(p.until) >= maxPassed {
		p.until = make(map[namedCaller]time.Time)
	}
	p.until[c] = time.Now().Add(freshFor)
}

// CheckName returns the refusal [ForeignName] if the answer to q is no. self is the node of c. While no server answers, a
// caller that has passed before passes again, so that an outage ends no job. For another, the error matches [fault.ErrUnreachable].
func (c *Client) CheckName(ctx context.Context, self identity.UUID, q NameQuestion) error {
	caller := namedCaller{q.Asker, q.Owner}
	hasPassed, isFresh := c.passed.find(caller)
	if isFresh {
		return nil
	}
	patience := askTimeout
	if hasPassed {
		patience = AnswerTimeout
	}
	limited, stop := lag.WithTimeout(ctx, patience)
	defer stop()
	answer, err := c.askAboutName(limited, self, &q)
	switch {
	case IsRefused(err, ForeignName):
		return err
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil && !hasPassed:
		return unreachableError(fmt.Sprintf("no server says whether the caller may act as %q; try again when one is back: %v", q.Owner, err))
	case answer == AnyName:
		c.passed.add(namedCaller{node: q.Asker}, 0)
	case err != nil, answer == OpenName:
		c.passed.add(caller, openFor)
	default: // The proof is that of one job.
		c.passed.add(caller, 0)
	}
	return nil
}

// Believes reports whether the canceller that q is about may be recorded as it is. self is the node of c. A cancel must not
// wait long, and most names are no logins. So it asks only once, and the result is true if no server answers.
func (c *Client) Believes(ctx context.Context, self identity.UUID, q NameQuestion) bool {
	if _, isFresh := c.passed.find(namedCaller{q.Asker, q.Owner}); isFresh {
		return true
	}
	q.IsCanceller = true
	limited, stop := lag.WithTimeout(ctx, AnswerTimeout)
	defer stop()
	answer, err := c.askAboutName(limited, self, &q)
	if answer == AnyName { // Other answers are not kept, because they must not let a call pass during an outage.
		c.passed.add(namedCaller{node: q.Asker}, 0)
	}
	return err == nil || answer != NeedsARun
}

// askAboutName asks the registrars until ctx is done, or about a canceller once, and then the dispatcher if they leave the answer to that.
func (c *Client) askAboutName(ctx context.Context, self identity.UUID, q *NameQuestion) (NameAnswer, error) {
	for {
		try, stop := lag.WithTimeout(ctx, AnswerTimeout)
		data, err := c.Bus.Request(try, NameSubject(c.Realm, self.String()), Marshal(q))
		stop()
		switch answer := NameAnswer(data); {
		case answer == NeedsARun && q.Job == "" && !q.IsCanceller:
			return answer, &RefusedError{ForeignName, WhyForeignName(q.Owner)}
		case answer == NeedsARun:
			_, err = c.Ask(ctx, q)
			return answer, err
		case err == nil, q.IsCanceller:
			return answer, err
		// No machine can join a registrar in a user's program.
		case errors.Is(err, fault.ErrUnreachable) && c.hasRegistrarWithoutQueue(ctx):
			return OpenName, nil
		case sleep.For(ctx, pingTimeout) != nil:
			return "", err
		}
	}
}
