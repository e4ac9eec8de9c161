package discovery

import (
	"context"
	"fmt"
	"time"
)

// query asks a registrar for the actors with that name on other nodes. known are those in the cache. state is the
// State of the answer; if it is not zero, there may be more actors.
func (c *Client) query(ctx context.Context, name string, known []Entry, p queryTimeout) (others []Entry, state uint8, err error) {
	// Close cancels the query too, with ErrClosed as the cause.
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer context.AfterFunc(c.done, func() { stop(context.Cause(c.done)) })()
	answer, err := c.askRegistrar(ctx, c.newQuery(name, known, 0), p)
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

// Expects reports whether an actor with that name has just gone with its node (rule 20).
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

// readAll applies the first answer of a query to known, and fetches the actors that did not fit into it (rule 17).
func (c *Client) readAll(ctx context.Context, name string, known []Entry, answer *message, p queryTimeout) (_ []Entry, state uint8) {
	for from := uint8(0); ; {
		found := c.others(name, answer.Found)
		if answer.Diff == nil { // No live actor has the name.
			return distinct(found), answer.State
		}
		state = max(state, answer.State)
		known = distinct(append(answer.Diff.Unchanged(known), found...))
		if answer.Diff.From <= from {
			return known, state
		}
		from = answer.Diff.From
		var err error
		if answer, err = c.requester.Request(ctx, c.subjects.Query(), c.newQuery(name, known, from), p.wait, p.tries); err != nil {
			return known, answerPartial
		}
	}
}

// newQuery returns the request for the differences to known, from a bucket on.
func (c *Client) newQuery(name string, known []Entry, from uint8) *message {
	return &message{Kind: kindQuery, Name: name, Node: c.cfg.Node.UUID, Diff: newDiff(known, from)}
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

// askRegistrar sends q to a registrar. If this node has just reconnected, the broker's registrar may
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
