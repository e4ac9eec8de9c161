package history

import (
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

// Heartbeats have a connection of their own. While they arrive, a late answer waits behind the node's data.
const (
	nextBeat = 750 * time.Millisecond // By when the next heartbeat has arrived on a fast link.
	slowBeat = 2 * time.Second        // The same on a full link.
	maxWait  = 6 * time.Second        // For an answer. The client of the question gives up after 8 seconds.
)

// withAnswerTimeout returns the context for a request to a node. The timeout is wait, but grows up to maxWait while the
// node's heartbeats keep arriving. Heartbeats use another connection, so they show that the answer is only stuck behind
// other data.
func (h *History) withAnswerTimeout(ctx context.Context, id identity.NodeID, wait time.Duration) (context.Context, context.CancelFunc) {
	began := time.Now()
	// The callback returns how much to add to wait. HeardAt, if set, gives the time of the node's last heartbeat.
	return lag.WithSlack(ctx, wait, func() time.Duration {
		if h.cfg.HeardAt == nil {
			return 0
		}
		heard := h.cfg.HeardAt(id)
		// The request waits until the next heartbeat is due. A heartbeat that overtook the answer suggests a congested
		// link, where the next one takes longer.
		until := heard.Add(nextBeat)
		if heard.After(began) {
			until = heard.Add(slowBeat)
		}
		// A node whose recent answers were slow gets more slack.
		h.nodes.change(id, func(n *node) { until = until.Add(n.gauge.Slack(began)) })
		return max(min(until.Sub(began), maxWait), wait) - wait
	})
}

// isOnlySlow reports whether a node still sends heartbeats, and has recently given a slow answer.
func (h *History) isOnlySlow(id identity.NodeID) bool {
	var slack time.Duration
	h.nodes.change(id, func(n *node) { slack = n.gauge.Slack(time.Now()) })
	return slack > 0 && h.cfg.HeardAt != nil && time.Since(h.cfg.HeardAt(id)) < min(slack, 2*slowBeat)
}

// errImpatient ends the question of a quick lookup.
var errImpatient = errors.New("the lookup does not wait for a slow node")

// wasCutShort reports whether a quick lookup has ended a question in ctx although the node has sent a heartbeat since it
// began. That proves no silence.
func (h *History) wasCutShort(ctx context.Context, id identity.NodeID, began time.Time) bool {
	return errors.Is(context.Cause(ctx), errImpatient) && h.cfg.HeardAt != nil && h.cfg.HeardAt(id).After(began)
}
