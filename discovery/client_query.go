package discovery

import (
	"context"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// manyActors is the number of known actors from which a query prefers registrars that send only differences.
const manyActors = 256

// query asks a registrar for the actors with that name on other nodes. known are those in the cache. state is the
// State of the answer; if it is not zero, there may be more actors.
func (c *Client) query(ctx context.Context, name string, known []Entry, p queryTimeout) (others []Entry, state uint8, err error) {
	// Close cancels the query too, with ErrClosed as the cause.
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer context.AfterFunc(c.done, func() { stop(context.Cause(c.done)) })()
	answer, err := c.firstAnswer(ctx, name, known, p)
	switch {
	case isPeerFailure(ctx, err):
		return nil, 0, fmt.Errorf("no registrar answered %s: %w", c.inRealm(), err)
	case err != nil && c.cfg.Bus.Err() != nil:
		return nil, 0, &offlineError{err}
	case err != nil:
		return nil, 0, fmt.Errorf("no registrar could be asked: %w", err)
	}
	others, state = c.readAll(ctx, name, known, answer, p)
	// A doubtful answer with actors is no error: the caller can probe their nodes. Without any, it must not be taken
	// for "not found".
	if state == answerDoubtful && len(others) == 0 {
		return nil, 0, &doubtError{"registrars may not know all actors at the moment"}
	}
	return others, state, nil
}

// Expects reports whether an actor with that name has just gone with its node (rule 20). Registrars of
// earlier releases expect no name.
func (c *Client) Expects(ctx context.Context, name string) (bool, error) {
	if err := c.checkLookup(name); err != nil {
		return false, err
	}
	answer, err := c.requester.Request(ctx, c.subjects.Query(), c.newQuery(name, nil, 0), postponeTimeout+shortQueryWait, 1)
	if err != nil {
		return false, fmt.Errorf("ask whether %q is expected: %w", name, err)
	}
	return answer.Has, nil
}

// firstAnswer sends the first request of a query.
func (c *Client) firstAnswer(ctx context.Context, name string, known []Entry, p queryTimeout) (*message, error) {
	q := c.newQuery(name, known, 0)
	if len(known) >= manyActors {
		if answer, err := c.requester.Request(ctx, c.subjects.Diff(), q, p.wait, 1); err == nil {
			return answer, nil
		}
	}
	return c.askRegistrar(ctx, q, p)
}

// readAll applies the first answer of a query to known, and fetches the actors that did not fit into it (rule 17).
func (c *Client) readAll(ctx context.Context, name string, known []Entry, answer *message, p queryTimeout) (_ []Entry, state uint8) {
	for from, isFirst := uint8(0), true; ; isFirst = false {
		found := c.others(name, answer.Found)
		state = max(state, answer.State)
		switch {
		case answer.Diff != nil:
			known = distinct(append(answer.Diff.Unchanged(known), found...))
			if answer.Diff.From <= from {
				return known, state
			}
			from = answer.Diff.From
		// A registrar of an earlier release has sent only the newest actors. Another may send the rest.
		case isFirst && state != answerDoubtful && c.isFull(name, answer.Found):
			known = distinct(found)
		default:
			return distinct(found), answer.State
		}
		var err error
		switch answer, err = c.requester.Request(ctx, c.subjects.Diff(), c.newQuery(name, known, from), p.wait, p.tries); {
		case isRefused(err) && from == 0: // All registrars are of earlier releases.
			return known, state
		case err != nil:
			return known, answerPartial
		}
	}
}

// newQuery returns the request for the differences to known, from a bucket on. Has tells the registrar that this node
// reads doubtful answers.
func (c *Client) newQuery(name string, known []Entry, from uint8) *message {
	return &message{Kind: kindQuery, Name: name, Has: true, Node: c.cfg.Node.UUID, Diff: newDiff(known, from)}
}

// isFull reports whether an answer with these actors may have had no room for another.
func (c *Client) isFull(name string, found []foundActor) bool {
	size := answerSize(name, "") + identity.MaxName
	for _, f := range found {
		size += answerSize(name, f.Actor.Node.Name)
	}
	return size > payloadLimit(maxAnswer, c.cfg.Bus)
}

// others returns the actors of found that are on other nodes, because this node knows its own better. It accepts only
// the exact name, never a uuid.
func (c *Client) others(name string, found []foundActor) (others []Entry) {
	for _, f := range found {
		if f.Actor.Node.UUID != c.cfg.Node.UUID && f.Actor.Name == name {
			f.Actor.Name = name // All entries share one string.
			others = append(others, f.Entry())
		}
	}
	return others
}

// askRegistrar sends q to a registrar of any release. If this node has just reconnected, the broker's registrar may
// have restarted with the broker and not be subscribed yet. askRegistrar then repeats a refused request for up to
// reconnectWait. It needs that limit because a bus keeps reporting the error of a denied subscription.
func (c *Client) askRegistrar(ctx context.Context, q *message, p queryTimeout) (*message, error) {
	// refused is when the first request returned.
	for refused := (time.Time{}); ; {
		answer, err := c.requester.Request(ctx, c.subjects.Query(), q, p.wait, p.tries)
		if refused.IsZero() {
			refused = time.Now()
		}
		if !isRefused(err) || !c.wasOffline() || time.Since(refused) >= reconnectWait {
			return answer, err
		}
		select {
		case <-time.After(reconnectPoll):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}
