package backend

import (
	"context"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

// queueAll queues the first runs of the request, as far as nothing is wrong with them. Only a gateway in this process can.
func (t *try) queueAll(ctx context.Context) (a runapi.Answer, _ error) {
	if t.local == nil {
		return a, nil
	}
	wanted := t.NewRuns[:min(len(t.NewRuns), runapi.MaxNewRuns)]
	all, one := make([]api.NewRun, 0, len(wanted)), *t
	for i := range wanted {
		r := &wanted[i]
		one.Arg, one.Command = r.Arg, r.Command
		one.Options = r.Options
		spec, wrong := one.runSpec()
		if wrong != nil || r.ID == (identity.UUID{}) {
			break
		}
		all = append(all, client.NewRun(t.Sender, t.Actor, r.ID, one.key(), spec))
	}
	if len(all) == 0 {
		return a, nil
	}
	queued, err := t.local.QueueAll(ctx, all)
	a.IsUnsure, a.Queued = queued.IsUnsure, make([]identity.UUID, 0, len(queued.Runs))
	for _, run := range queued.Runs {
		a.Queued = append(a.Queued, run.ID)
	}
	return a, err
}
