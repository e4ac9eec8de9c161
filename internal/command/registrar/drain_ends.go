package registrar

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

// A node sends its last events after it has left the registry. These say how long drain waits for them.
const (
	outcomeWait      = 30 * time.Second
	shortOutcomeWait = 2 * time.Second // if the node has announced no outcome, as one without entities does not
)

// An endCheck finds out how the actors of a drained node have ended; see [work.StopID].
type endCheck struct {
	node    identity.NodeID
	explain func(context.Context, identity.UUID) (outcome string, err error)
	remark  func(format string, args ...any)

	outcome string // The latest one. It is empty while no registrar has known the id.
	err     error  // That of the latest question.
}

// poll asks for the outcome once.
func (c *endCheck) poll(ctx context.Context) {
	var outcome string
	if outcome, c.err = c.explain(ctx, work.StopID(c.node.UUID)); outcome != "" {
		c.outcome = outcome
	}
}

// await returns an error if actors of the node, which has left, have failed, or if an announced outcome does not arrive.
func (c *endCheck) await(ctx context.Context) error {
	const unknown = "%s has left, but it is unknown whether its actors have ended cleanly"
	for began := time.Now(); time.Since(began) < outcomeWait; {
		c.poll(ctx)
		switch {
		case c.outcome == work.StopClean:
			return nil
		case c.outcome == work.StopFailed:
			return cli.Errorf(cli.Failed, "the log of that node names them", "%s has left, but actors failed at their end, and may not have saved their state", c.node.Name)
		case c.outcome == "" && c.err == nil && time.Since(began) >= shortOutcomeWait:
			c.remark(unknown+"; see its log", c.node.Name)
			return nil
		}
		if err := sleep.For(ctx, leftPoll); err != nil {
			return err
		}
	}
	if c.err != nil {
		return cli.Errorf(cli.Failed, "see the log of that node", unknown+": %v", c.node.Name, c.err)
	}
	return cli.Errorf(cli.Failed, "it may have died during the drain; see its log", unknown, c.node.Name)
}

// explain returns the outcome of id, or "" if the registrar does not know id.
func (d *nodeDrain) explain(ctx context.Context, id identity.UUID) (string, error) {
	return ask(ctx, d.asker, func(ctx context.Context, c *httpapi.Client) (string, error) {
		x, err := c.Explain(ctx, id.String())
		if e, ok := errors.AsType[*httpapi.StatusError](err); ok && e.Status == http.StatusNotFound {
			return "", nil
		}
		return x.Outcome, err
	})
}
