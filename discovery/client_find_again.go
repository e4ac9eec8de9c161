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

// findAgain calls find for as long as that finds nothing, until node is gone or denies that it has registered an actor
// with the name.
func (c *Client) findAgain(ctx context.Context, name string, node identity.UUID, find func() error) error {
	begun := time.Now()
	probe := &message{Kind: kindProbe, Node: node, Name: name}
	for pause := retryDelay; node != c.cfg.Node.UUID && !c.IsGone(node); pause = min(2*pause, maxPause) {
		answer, err := c.requester.Request(ctx, c.subjects.Probe(node), probe, probeWait, probeTries)
		if err == nil && !answer.Has { // The actor still starts, or has ended.
			break
		}
		doubt := "no registrar has heard of its actor"
		if err != nil { // Even a refusal does not prove its death, because the node may be reconnecting.
			doubt = "it does not answer"
		}
		if err := find(); !errors.Is(err, fault.ErrNotFound) {
			return err
		}
		if time.Since(begun) >= c.searchTimeout() || sleep.For(ctx, pause) != nil {
			why := fmt.Sprintf("node %v holds the name, but %s", node, doubt)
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
