package engine

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
)

// End closes the node: it cancels everything that runs here, waits for it, and calls disconnect to leave the cluster.
// The error is that of disconnect. [EndReport.CloseFailures] says how the actors have ended.
func (n *Node) End(disconnect func() error) error {
	n.Topics.flush()
	n.setClosed()
	n.mu.Lock()
	// closed is set by now, and Enter checks it under n.mu, so no actor is added after this list is made.
	actors := slices.Collect(maps.Values(n.actors))
	n.mu.Unlock()
	grace := n.Cfg.CancelGrace
	for _, a := range actors {
		grace = max(grace, a.grace.Get())
	}
	// The watchdog allows for the actors' grace, plus the other steps below, which each take up to CancelGrace.
	watch := func() (stop func() bool) { return n.Abandoned.Evidence("node", grace+4*n.Cfg.CancelGrace) }
	stopWatching := watch()
	leave, cancel := context.WithTimeout(n.Hard, n.Cfg.CancelGrace)
	defer cancel()
	if err := n.Registry.Close(leave); err != nil { // From now on, lookups do not find its actors.
		// Log: No registrar answered. The registrars will evict the node by themselves.
		n.Cfg.Logger.Warn("left without telling a registrar", slog.String("error", err.Error()))
	}
	why := n.closeCause()
	paced := n.terms.cancelAll(why)
	for _, a := range actors {
		if a.term.pace() == nil { // Otherwise its term cancels it.
			n.CancelActor(a, driver.NewCancel(n.ID, why))
		}
	}
	n.cancel(why)
	// A term that waits for its permit keeps its contexts, because their cancel would end it early.
	ofPaced, others := n.openedSides()
	n.cancelOpened(others, why)
	stopWatching() // The next step takes longer the more terms there are.
	n.terms.awaitPaced(paced, why)
	defer watch()()
	n.cancelOpened(ofPaced, why)
	termsEnd := time.Now().Add(grace + 2*n.Cfg.Heartbeat)
	slow := n.awaitEnds(actors, grace)
	n.terms.releaseNames(n.Leases, termsEnd)
	n.reportSlowSingletons(grace)
	if n.terms.count() == 0 {
		n.EndReport.confirmDrain()
	}
	n.Topics.close()
	n.monitor.close()
	n.leave(why)
	err := disconnect()
	if slow == nil { // Otherwise an abandoned endpoint could block these waits forever.
		n.tasks.Wait()
		n.workers.running.Wait()
	} else {
		n.EndReport.addSlow(slow)
	}
	// Log: The node has left the cluster.
	n.Cfg.Logger.Info("node closed")
	return err
}

// openedSides returns the contexts that this node has opened. Those of terms with a [Pace] come separately.
func (n *Node) openedSides() (ofPaced, others []*driver.Parent) {
	for _, s := range n.Links.allParents() {
		if a := n.Actor(s.Me().UUID); a != nil && a.term.pace() != nil {
			ofPaced = append(ofPaced, s)
		} else {
			others = append(others, s)
		}
	}
	return ofPaced, others
}

// cancelOpened cancels contexts that this node has opened. Their children may run on other nodes.
func (n *Node) cancelOpened(sides []*driver.Parent, why error) {
	for _, s := range sides {
		s.Interrupt(why) // First, so that an opener that sends the cancel itself has the same cause.
		s.Cancel(n.Closing, why)
	}
}

// awaitEnds waits for the ends of actors, which have been canceled. grace is the longest of their grace periods. The
// error names the actors that take longer, and those whose tasks were abandoned before. awaitEnds logs the stacks of
// the goroutines that still run.
func (n *Node) awaitEnds(actors []*Actor, grace time.Duration) error {
	// An endpoint is abandoned one Heartbeat after its grace period. The second Heartbeat leaves time for that.
	ctx, cancel := context.WithTimeout(n.Hard, grace+2*n.Cfg.Heartbeat)
	defer cancel()
	var slow shutdown.Failures
	var late []shutdown.Goroutine
	for _, a := range actors {
		// Check this first, because the next select may pick ctx even if the actor has ended.
		select {
		case <-a.ended.get():
			continue
		default:
		}
		select {
		case <-a.ended.get():
		case <-ctx.Done():
			if a.isIdle() { // Only the registry has not confirmed it.
				continue
			}
			e := &fault.TooSlow{Actor: a.ID, Grace: grace.String()}
			slow.Add(e)
			late = append(late, a.running(e)...)
		}
	}
	n.Abandoned.Log(append(late, n.Abandoned.Take()...))
	for _, err := range n.Abandoned.Errors() {
		slow.Add(err)
	}
	return slow.Join()
}

// running returns the goroutines of the actor's tasks, which are abandoned because of slow.
func (a *Actor) running(slow *fault.TooSlow) (all []shutdown.Goroutine) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for s := range a.tasks.All() {
		all = append(all, s.AsChild().Goroutine(slow))
	}
	return all
}

// leave sends the node's last messages, ends every context that is still open with why, and stops the node's
// goroutines.
func (n *Node) leave(why error) {
	ctx, stop := context.WithTimeout(n.Hard, n.Cfg.CancelGrace)
	defer stop()
	for _, s := range n.Links.allParents() { // An opener may be sending its cancel, which Flush must include.
		s.AwaitCancel(ctx)
	}
	n.awaitKills(ctx)
	if n.Bus.Err() == nil { // Do not wait for a broker that is gone.
		if err := n.Port.Flush(ctx); err != nil {
			// Flush times out if a peer has stopped reading.
			// Log: Some peers see a lost link instead of the reason.
			n.Cfg.Logger.Warn("left with messages that were not sent", slog.String("error", err.Error()))
		}
		if n.notDraining.Err() != nil { // After a drain there is time to wait for acknowledgments.
			pollUntil(ctx, n.Port.Heard()) // A peer's broker may be restarting, too.
		}
	}
	for _, s := range n.Links.allSides() {
		s.Lose(why)
	}
	n.stop(fault.ErrClosed)
	n.service.Wait()
	n.workers.close()
}
