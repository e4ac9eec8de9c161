package runner

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

const (
	// policyPause is how long a node waits for each answer about its policy.
	policyPause = time.Second
	// policyTimeout is how long a node keeps asking at its start. Then it goes by what it has heard before.
	policyTimeout = 30 * time.Second
	// maxNotices is how many notices wait for the node. Servers repeat them until it has confirmed the latest.
	maxNotices = 8
)

// followPolicy makes the node obey the policy of its machine until stop is called. It returns only when that is known,
// so that a cordoned machine takes no job at its start.
func (n *Node) followPolicy(ctx context.Context) (stop func(), err error) {
	if n.uplink.Policy == nil {
		return func() {}, nil
	}
	notices := make(chan enroll.PolicyNotice, maxNotices)
	subject := enroll.PolicySubject(n.cfg.Realm, n.cluster.ID().Node.UUID.String())
	unsubscribe, err := queue.ClientOf(n.cluster.Internal(door.Key{}).Journal()).Bus.Subscribe(subject, "", func(_, _ string, data []byte) {
		var notice enroll.PolicyNotice
		if json.Unmarshal(data, &notice) == nil {
			chans.TrySend(notices, notice)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("listen for the cordon of this machine: %w", err)
	}
	first := n.awaitPolicy(ctx, notices)
	n.cfg.LostAfter = cmp.Or(n.cfg.LostAfter, runopt.LostAfter(first.Lease()))
	if first.RemoveAfter > 0 {
		// Log: The servers remove the machine when it has gone. `reason` says when, and the default lease of its runs.
		n.log.Info("this machine is ephemeral", slog.String("reason", fmt.Sprintf("remove-after is %v, and lost-after is %v", first.RemoveAfter, n.cfg.LostAfter)))
	}
	n.obey(first)

	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case notice := <-notices:
				if n.obey(notice) {
					n.describe()
				}
			case <-done:
				return
			}
		}
	})
	return func() {
		unsubscribe()
		close(done)
		wg.Wait()
	}, nil
}

// awaitPolicy asks the servers for the policy of the machine, by NATS and by HTTP in turn.
func (n *Node) awaitPolicy(ctx context.Context, notices <-chan enroll.PolicyNotice) enroll.PolicyNotice {
	ctx, stop := context.WithTimeout(ctx, policyTimeout)
	defer stop()
	hash := enroll.HashIn(n.cfg.Keys)
	subject := enroll.PolicyRequestSubject(n.cfg.Realm, n.cluster.ID().Node.UUID.String())
	for {
		_ = queue.ClientOf(n.cluster.Internal(door.Key{}).Journal()).Bus.Publish(subject, "", []byte(hash)) // It is repeated.
		select {
		case notice := <-notices:
			return notice
		case <-time.After(policyPause):
		case <-ctx.Done():
		}
		if policy, err := n.uplink.Policy(ctx); err == nil || ctx.Err() != nil {
			return enroll.PolicyNotice{Hash: hash, Policy: policy}
		}
	}
}

// obey applies a notice, unless it is about an earlier key or a later one has overtaken it. It reports whether servers
// wait for a confirmation, which they do if the machine has ever been cordoned.
func (n *Node) obey(notice enroll.PolicyNotice) (mustConfirm bool) {
	if notice.Hash != enroll.HashIn(n.cfg.Keys) {
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	before, c := n.policy, notice.Cordon
	if notice.Hash == before.Hash && before.Cordon.Replaces(c) {
		return true
	}
	n.policy = notice
	n.pools.SetCordoned(c.IsOn)
	switch {
	case c.IsOn && !before.Cordon.IsOn:
		// Log: The node takes no new work until `tandem machines uncordon`.
		n.log.Info("this machine is cordoned", slog.String("by", c.By), slog.String("reason", c.Reason))
	case !c.IsOn && before.Cordon.IsOn:
		// Log: The node takes new work again.
		n.log.Info("this machine is uncordoned", slog.String("by", c.By))
	}
	return before.Cordon.IsOn || !c.At.IsZero()
}
