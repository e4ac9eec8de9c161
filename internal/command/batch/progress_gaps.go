package batch

import (
	"context"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/remote"
)

// A stored progress-v1 may lack the ids of runs, and the lines "sent" and "file". This file fills these gaps.

// adoptSuccess dates the success of the job k, if the file has neither its inputs nor its time. That is no later than the
// last write.
func (p *plan) adoptSuccess(k key) {
	_, hasInputs := p.before.inputs[k]
	lacksDetails := !hasInputs && p.before.ended[k].IsZero()
	if p.before.succeeded[k] && p.hasFiles() && lacksDetails {
		p.adopted, p.before.ended[k] = append(p.adopted, k), p.lastWrite
	}
}

// adoptRuns finds the runs of jobs by their arguments, if the file has not recorded their ids. If it can account
// for all runs of batch, it returns the jobs that have none.
func (p *plan) adoptRuns(ctx context.Context, c remote.Cluster, batch identity.UUID, unnamed []key) []key {
	if len(unnamed) == 0 {
		return nil
	}
	var keys []key
	var candidates []remote.Job
	for _, t := range p.tasks {
		if p.before.submitted[t.key] == (submission{batch: batch}) {
			keys, candidates = append(keys, t.key), append(candidates, p.job(t))
		}
	}
	adopted := make(map[key]identity.UUID)
	for id, run := range p.lists[batch] {
		if p.before.named[id] {
			continue
		}
		found := remote.JobsOf(ctx, c, run, candidates)
		if len(found) != 1 || len(keys) < len(unnamed) || adopted[keys[found[0]]] != (identity.UUID{}) {
			return nil
		}
		adopted[keys[found[0]]] = id
	}
	for k, id := range adopted {
		p.before.submitted[k], p.before.named[id] = submission{id, batch}, true
		p.followed = append(p.followed, k)
	}
	return slices.DeleteFunc(keys, func(k key) bool { return p.runOf(k) != identity.UUID{} })
}
