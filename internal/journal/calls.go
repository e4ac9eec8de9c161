package journal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/link/oversize"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// The records of failed calls travel apart from the reports of runs, so that they neither delay nor displace those.

// Limits and intervals of the reports of failed calls.
const (
	// Limit (history): Failed calls that wait on a node for the history: {bytes}, and {maxLastCalls bytes} when it closes. The
	// oldest calls of the owner and function that use most are dropped, and counted in `tandem_history_calls_dropped_total`.
	maxCallBytes   = 4 << 20
	maxLastCalls   = 1 << 20
	maxCallReport  = 128 << 10            // Bytes of one report, without its last call.
	callsPerReport = 32                   // The most calls in one.
	pausePerCall   = 2 * time.Millisecond // After a report, for each of its calls.
	callTries      = 12                   // How often a report is sent before its calls count as dropped.
)

// A callReport has failed calls of a node's clients and actors.
type callReport struct {
	Records []*RunRecord `cbor:"1,keyasint,omitempty"`
	Dropped uint64       `cbor:"2,keyasint,omitempty"` // How many the node has dropped since its last report.
}

// sourceOf returns the owner and the function of a call. All keys of a pool count as one.
func sourceOf(r *Run) string {
	return spread.OwnerOf(r.By) + "\n" + actorname.WithoutKey(r.Actor.Name) + "\n" + r.Endpoint
}

// ReportCall gives the registrars the record of a failed call, and takes it over. It does not wait.
func (n *Node) ReportCall(r *RunRecord) {
	r.Trim()
	r.Fit(oversize.Page / 2)
	n.calls.Add(sourceOf(&r.Run), r, r.Size())
}

// DropCall has the registrars count a failed call that gets no record. It does not wait.
func (n *Node) DropCall() { n.calls.Drop() }

// callsTimeout is how long a registrar has to confirm a report of failed calls.
const callsTimeout = 2 * time.Second

// deliverCalls  sends the failed calls until ctx is done. Then it sends the rest without waiting for answers.
func (n *Node) deliverCalls(ctx context.Context) {
	var told uint64  // How many of the dropped calls the registrars have counted.
	var tried uint64 // How many need no report of their own, because they are counted or that has failed.
	for {
		isLast := ctx.Err() != nil
		if isLast {
			n.calls.Shrink(maxLastCalls) // Closing must not take long on a slow link.
		}
		records := n.calls.Take(callsPerReport, min(maxCallReport, n.bus.MaxPayload()/4))
		dropped := n.calls.Dropped()
		if len(records) == 0 && dropped == tried {
			if isLast {
				return
			}
			select {
			case <-n.calls.Woken():
			case <-ctx.Done():
			}
			continue
		}
		if n.sendCalls(ctx, &callReport{records, dropped - told}) != nil {
			n.calls.Done(len(records))
			tried = n.calls.Dropped()
			continue
		}
		n.calls.Done(0)
		told, tried = dropped, dropped
		pause := time.Duration(cmp.Or(len(records), callsPerReport)) * pausePerCall
		_ = sleep.For(ctx, pause) // The next rounds do not pause if ctx is done.
	}
}

// encodeCalls encodes r, whose records it shortens for a message of room bytes.
func (n *Node) encodeCalls(r *callReport, room int) []byte {
	for i := range r.Records {
		r.Records[i].Fit(room / 2)
	}
	return n.encode(&batch{Calls: r})
}

// sendCalls repeats r until a registrar has it, but at most callTries times, so that later calls get their turn.
// Once ctx is done, it sends r without waiting.
func (n *Node) sendCalls(ctx context.Context, r *callReport) (err error) {
	subject := n.subjects.batches(n.id.UUID.String())
	for range callTries {
		if ctx.Err() != nil {
			return n.bus.Publish(subject, "", n.encodeCalls(r, n.bus.MaxPayload()))
		}
		limited, stop := lag.WithTimeout(ctx, callsTimeout)
		_, err = n.bus.Request(limited, subject, n.encodeCalls(r, max(oversize.Page, n.bus.MaxPayload())))
		stop()
		if err == nil {
			return nil
		}
		_ = sleep.For(ctx, callsTimeout) // The next try is the last if ctx is done.
	}
	return err
}

// check validates r, which may be nil, marks its records as calls, and applies the limits to them.
func (r *callReport) check() error {
	if r == nil {
		return nil
	}
	for _, record := range r.Records {
		if record == nil || !slices.Contains([]string{RunFailed, RunDeadline, RunLost}, record.Run.State) {
			return errors.New("a call that has not failed")
		}
		if err := record.Run.check(record.Run.Actor.Node); err != nil {
			return err
		}
		record.Run.Call = true
		record.Run.Node = record.Run.Actor.Node // check has shortened its name.
		record.Trim()
	}
	return nil
}

// PublicActors asks a node which of its actors let the history keep the arguments, errors and output of their jobs.
func (c *Collector) PublicActors(ctx context.Context, node identity.UUID, actors []identity.ActorID) ([]identity.UUID, error) {
	b, err := c.ask(ctx, node, must.Get(encoder.Marshal(question{Public: actors})))
	if err != nil {
		return nil, fmt.Errorf("ask node %v what its pools keep: %w", node, err)
	}
	return b.Public, nil
}

// AddPrivate gives the node a function that reports whether an actor of it keeps its jobs out of the history. Earlier
// functions still count. Calls for one node must not overlap.
func (n *Node) AddPrivate(isPrivate func(identity.ActorID) bool) {
	earlier := n.isPrivate.Load()
	either := func(a identity.ActorID) bool { return isPrivate(a) || earlier != nil && (*earlier)(a) }
	n.isPrivate.Store(&either)
}

// publicAmong answers [Collector.PublicActors].
func (n *Node) publicAmong(actors []identity.ActorID) (public []identity.UUID) {
	isPrivate := n.isPrivate.Load()
	for _, a := range actors {
		if isPrivate == nil || !(*isPrivate)(a) {
			public = append(public, a.UUID)
		}
	}
	return public
}
