package succession

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/trust/provenance"
)

// settle tells the store what became of the runs of p, an earlier instance of the node. It relies on p's notes: the
// file in which p recorded the runs that it began, and their outcomes. It stores those outcomes, requeues the runs that
// never began, and declares p gone, which makes its other runs lost. If p may be alive, it only stores the outcomes. If
// processes of p may be left, p is not declared gone, and its file stays.
//
// self is the node that reports. After an error, the call must be repeated.
func (s *Successor) settle(ctx context.Context, q *queue.Client, self identity.NodeID, p *predecessor) error {
	// If p had other settings, this clears MayBeOfOtherCluster when the store knows one of its runs.
	if err := p.recognize(ctx, q); err != nil {
		return fmt.Errorf("look for its runs: %w", err)
	}
	// The runs of another cluster must not enter this store. discard leaves such a file alone until it is old.
	if p.MayBeOfOtherCluster && len(p.Ends)+len(p.Begun)+len(p.Results) > 0 {
		// Log: The predecessor `node` had another address, keys or realm, and this cluster knows none of its runs. Its notes
		// wait for 30 days for a start with the earlier settings.
		s.log.Warn("notes are from another cluster", slog.String("node", p.Node.String()))
		s.discard(p)
		return nil
	}
	// The results come first, because an end lets the steps begin that read them.
	if err := deliverResults(ctx, q, p); err != nil {
		return fmt.Errorf("deliver its large results: %w", err)
	}
	if !p.areRunsSettled {
		if err := s.settleRuns(ctx, q, self, p); err != nil {
			return err
		}
		p.areRunsSettled = true
	}
	// After a reboot, the notes prove that the processes are gone.
	if !errors.Is(p.killErr, process.ErrCannotTell) {
		s.discard(p)
	}
	return nil
}

// deliverResults stores the large contents that p has left.
func deliverResults(ctx context.Context, q *queue.Client, p *predecessor) error {
	for ; len(p.Results) > 0; p.Results = p.Results[1:] {
		if c := p.Results[0]; c != nil { // Damaged notes may have a null.
			if err := q.StoreContent(ctx, p.Node, c); err != nil {
				return err
			}
		}
	}
	return nil
}

// settleRuns is the part of settle that follows the results, apart from removing the notes.
func (s *Successor) settleRuns(ctx context.Context, q *queue.Client, self identity.NodeID, p *predecessor) error {
	stored, err := q.StoreEnds(ctx, p.Node, p.Ends[p.delivered:], p.Requeues)
	p.delivered += stored
	if err != nil {
		return fmt.Errorf("deliver its ends: %w", err)
	}
	// The notes do not prove that p is dead.
	if p.Fate == provenance.Unknown {
		return nil
	}
	if err := p.returnUnbegun(ctx, q); err != nil {
		return fmt.Errorf("return the runs that it has not begun: %w", err)
	}
	// killErr is the result of the attempt to kill the processes that p left behind.
	switch {
	// Retrying cannot help, but the notes stay: after a reboot they prove that the processes are gone.
	case errors.Is(p.killErr, process.ErrCannotTell):
		// Log: The predecessor `node` has crashed on a system without shims, or in another container without a lock. Its
		// runs stay `unknown` until their limits or a reboot; if their processes are gone, use `tandem evict --dead`.
		s.log.Warn("processes of an earlier node may be left", slog.String("node", p.Node.String()), slog.Any("error", p.killErr))
		return nil
	case p.killErr != nil:
		return fmt.Errorf("kill its processes: %w", p.killErr)
	}
	return s.reportGone(ctx, q, self, p)
}

// recognize checks whether p, an earlier instance of the node, belonged to this cluster, although its address, keys or
// realm differed. If so, it clears p.MayBeOfOtherCluster. The proof is a run that p recorded on disk as begun or ended,
// and that the store has on that very instance. The id alone is not enough, because a client may use one id in two
// clusters.
func (p *predecessor) recognize(ctx context.Context, q *queue.Client) error {
	if !p.MayBeOfOtherCluster {
		return nil
	}
	ids := slices.Collect(maps.Keys(p.Begun))
	for i := range p.Ends {
		ids = append(ids, p.Ends[i].Run.ID)
	}
	for i := range p.Results {
		ids = append(ids, p.Results[i].Run)
	}
	for _, id := range ids {
		// Await serves as a lookup here. With Left set, it is answered at once, and an unknown run is refused.
		a, err := q.Ask(ctx, &queue.Await{Run: id, Left: queue.Disconnected})
		if err != nil && !queue.IsRefused(err, queue.Unknown) {
			return err
		}
		if a.Run != nil && a.Run.Node.UUID == p.Node.UUID {
			p.MayBeOfOtherCluster = false
			break
		}
	}
	return nil
}

// returnUnbegun requeues the runs that were assigned to p, an earlier instance of the node, but never began. A node
// records each run on disk before it begins, so these are the runs that p's file lacks. An incomplete file proves
// nothing, and no run is requeued then.
func (p *predecessor) returnUnbegun(ctx context.Context, q *queue.Client) error {
	if !p.IsComplete {
		return nil
	}
	// In the name of p, IsUnsure asks which runs p was assigned and never reported as begun.
	a, err := q.Ask(ctx, &queue.Exchange{Node: p.Node, IsUnsure: true})
	if err != nil {
		return err
	}
	unbegun := slices.DeleteFunc(a.Unbegun, func(r queue.Return) bool {
		_, isBegun := p.Begun[r.Run]
		return isBegun || slices.ContainsFunc(p.Ends, func(end journal.RunRecord) bool { return end.Run.ID == r.Run })
	})
	if len(unbegun) > 0 {
		if _, err := q.Ask(ctx, &queue.Exchange{Node: p.Node, Returned: unbegun}); err != nil {
			return err
		}
	}
	p.returned = len(unbegun)
	p.IsComplete = false // A later attempt need not ask again.
	return nil
}

// reportGone declares p, an earlier instance of the node, dead, which makes its unfinished runs lost. If p still answers
// after what seemed a reboot, this machine is a clone of p's, and nothing is reported.
func (s *Successor) reportGone(ctx context.Context, q *queue.Client, self identity.NodeID, p *predecessor) error {
	lost, err := q.ReportGone(ctx, queue.Gone{Node: p.Node, By: self})
	if queue.IsRefused(err, queue.StillAnswers) && p.Fate == provenance.Rebooted {
		// Log: The `node` in this machine's notes still answers, so the disk is a clone. The node drops these notes.
		s.log.Warn("this machine is a clone of another", slog.String("node", p.Node.String()))
		return nil
	}
	if err == nil {
		// Notes with the record of an open run are from a node that has begun it before it was stored.
		_, err = q.StoreEnds(ctx, p.Node, p.unqueued(), nil)
	}
	if err != nil {
		return fmt.Errorf("report its end: %w", err)
	}
	// Log: The store has the `ends` that the predecessor `node` has noted. Its other runs are `returned` to the queue, or
	// `lost`.
	s.log.Info("settled the runs of an earlier node", slog.String("node", p.Node.String()),
		slog.Int("ends", p.delivered), slog.Int("returned", p.returned), slog.Int("lost", lost))
	return nil
}

// unqueued returns a record in the state lost for each unfinished run that the dead node p started without the queue,
// because the store may never have heard of it. The records are marked as partial, so they replace no outcome that p
// has reported.
func (p *predecessor) unqueued() (ends []journal.RunRecord) {
	for _, record := range p.Begun {
		// The store has the runs of which p has saved only the id.
		if record == nil {
			continue
		}
		end := *record
		end.Partial = true
		end.Run.State = journal.RunLost
		end.Run.Reason = fmt.Sprintf("its node %v has died", p.Node)
		end.Run.Ended = time.Now().UTC()
		ends = append(ends, end)
	}
	return ends
}

// discard removes the file in which p, an earlier instance of the node, recorded its runs. The file stays for 30 days
// if it may belong to another machine or cluster, which may still need it. A failure is only logged.
func (s *Successor) discard(p *predecessor) {
	if err := p.Discard(); err != nil {
		// Log: The store has all that is in them, so they only take room. Check the permissions of the state directory.
		s.log.Warn("notes of an earlier node cannot be removed", slog.Any("error", err))
	}
}
