package manager

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// This file returns a run whose worker says that it does not fit the code there. A pool does not know when a function
// begins, so the run may count as running by then.

// codeHashOf returns the hash of the code of a Go actor, or "".
func codeHashOf(d goworker.Description) string {
	arguments := make(map[string]uint64, len(d))
	for name, e := range d {
		arguments[name] = e.ArgumentHash
	}
	return attempt.CodeHash(arguments)
}

// describeCode adds to w which code the actor of r runs. The manager's lock is held.
func (r *reserver) describeCode(w *queue.Want) {
	w.CodeHash = r.codeHash
	if r.pool != nil {
		w.CodeHash, w.Reloads, w.IsReloading = r.pool.Code()
	}
	if len(w.CodeHash) > queue.MaxCodeHash {
		w.CodeHash = ""
	}
}

// reportCode tells the dispatcher the hash of the actor's code, so that no run waits for a busy actor that would refuse
// it. The manager's lock is held.
func (r *reserver) reportCode() {
	w := r.consumer.declined[r.key]
	w.Subqueue, w.Actor = r.key.Subqueue, r.actor.ID()
	r.describeCode(&w)
	if w.CodeHash != "" {
		r.consumer.decline(r.key, w)
	}
}

// mayMove reports whether the dispatcher takes r back after a mismatch. The key of an entity decides where its run works,
// so only a deploy can bring that other code.
func (r *run) mayMove() bool {
	t := r.assignment
	if t.isForEntity() {
		return r.deployWait > 0 && !t.waiting.Deploy.HasWaited()
	}
	return t != nil && t.mayMismatch
}

// prepareMismatch makes r a queued run again, and describes its mismatch err for the dispatcher. m.mu is held.
func (m *Manager) prepareMismatch(r *run, err error) {
	t := r.assignment
	t.mismatch = &queue.Mismatch{Code: t.code, Wait: r.deployWait}
	if err != nil && !r.private {
		t.mismatch.Reason = strings.ToValidUTF8(fmt.Sprintf("%.*s", queue.MaxMismatchReason, err.Error()), "")
	}
	if r.Run.State == journal.RunRunning {
		t.isRequeued = true
		t.mismatch.Waiting = &t.takeRequeue().Waiting
	}
	r.Run.State, r.Run.Begun = journal.RunQueued, time.Time{}
	r.Run.Progress = nil
	// Lists show a running run that its node lacks as unknown.
	m.consumer.mismatched = append(m.consumer.mismatched, r.listed())
	// Hooks may have printed text. If the run comes here again, its log has the same name.
	r.textLog.Remove()
	m.resetUnattended(r)
}

// findMismatched returns the run id, if the dispatcher has yet to confirm its mismatch. c.mu is held.
func (c *consumer) findMismatched(id identity.UUID) (_ journal.Run, ok bool) {
	if i := slices.IndexFunc(c.mismatched, func(r journal.Run) bool { return r.ID == id }); i >= 0 {
		return c.mismatched[i], true
	}
	return journal.Run{}, false
}

// awaitReturn waits briefly while a return of the run id is on its way to the dispatcher. Until then, a client that
// misses the run on this node would not find it in the queue. c.mu is not held.
func (c *consumer) awaitReturn(ctx context.Context, id identity.UUID) {
	const pause = 10 * time.Millisecond
	for range queue.AnswerTimeout / pause {
		c.mu.Lock()
		isPending := slices.ContainsFunc(c.returned, func(r queue.Return) bool { return r.Run == id })
		c.mu.Unlock()
		if !isPending || sleep.For(ctx, pause) != nil {
			return
		}
	}
}

// nextReturns returns the first of c.returned whose requests fit into room bytes, but at least one. c.mu is held.
func (c *consumer) nextReturns(room int) []queue.Return {
	for i, r := range c.returned {
		if r.Mismatch == nil {
			continue
		}
		if room -= len(queue.Marshal(r)); room < 0 {
			return slices.Clone(c.returned[:cmp.Or(i, 1)])
		}
	}
	return slices.Clone(c.returned)
}
