package discovery

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// findAgain calls find for as long as that finds nothing, and node says that it has registered an actor with the name.
// A node of release 0.6.0 never says so. That is right, because its actors wait for their registration.
func (c *Client) findAgain(ctx context.Context, name string, node identity.UUID, find func() error) error {
	begun := time.Now()
	probe := &message{Kind: kindProbe, Node: node, Name: name}
	for pause := retryDelay; node != c.cfg.Node.UUID && !c.IsGone(node); pause = min(2*pause, maxPause) {
		answer, err := c.requester.Request(ctx, c.subjects.Probe(node), probe, probeWait, probeTries)
		if isRefused(err) || err == nil && !answer.Has { // The node is dead, or the actor still starts or has ended.
			break
		}
		if err := find(); !errors.Is(err, fault.ErrNotFound) {
			return err
		}
		if time.Since(begun) >= c.searchTimeout() || sleep.For(ctx, pause) != nil {
			why := fmt.Sprintf("node %v holds the name, but no registrar has heard of its actor", node)
			return fmt.Errorf("find %q: %w", name, lookupError(ctx, &doubtError{why}))
		}
	}
	return fmt.Errorf("find %q: %w", name, lookupError(ctx, nil))
}

// hasListed reports whether the log has the actor that a probe asks for, by its id or else by its name. c.mu must be held.
func (c *Client) hasListed(probe *message) bool {
	actor := probe.Actor
	if probe.Name != "" {
		c.lookups.mu.Lock()
		defer c.lookups.mu.Unlock()
		if a := c.lookups.view.own[probe.Name]; a != nil {
			actor = a.Actor
		}
	}
	return c.log.Entries[actor] != nil
}
