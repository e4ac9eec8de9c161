package runs

import (
	"context"
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// AddForEntity checks a queued run or a schedule for the entity with that address, and has add send it to the dispatcher.
// If that does not know the kind, but a host is alive, add is called again with isChecked. The entity is not started, so
// its endpoints and the caller's rights are checked only when the run is due.
func AddForEntity(ctx context.Context, n *cluster.Node, address string, spec *job.Spec, add func(isChecked bool) error) error {
	kind, key, ok := actorname.Parse(address)
	name := actorname.OfEntity(kind, key)
	switch {
	case !ok:
		return job.Refuse(job.CodeArgument, fmt.Errorf("%.255q names no entity: write entity:KIND:KEY with the whole key, and %%25 for a percent sign", address))
	case !actorname.IsEntity(name): // It was cut within its kind.
		return job.Refuse(job.CodeArgument, fmt.Errorf("the kind %.255q and its key are too long together for a queued run: give the kind a shorter name", kind))
	case spec.Program != nil:
		return &refusalError{fmt.Sprintf("%s is no pool of programs", name), cluster.ErrNoEndpoint}
	}
	err := add(false)
	if !queue.IsRefused(err, queue.AskNode) {
		return err
	}
	_, err = n.QueryAll(ctx, actorname.Consumer(actorname.Queue(name)))
	if errors.Is(err, cluster.ErrNotFound) {
		return fmt.Errorf("no node starts entities of kind %q: one needs it in Config.Kinds, with an Allow such as cluster.AllowAll, or as a pool with per_key: %w", kind, err)
	}
	if err != nil && !errors.Is(err, cluster.ErrClosed) { // A node that closes cannot check, and its run may be cleanup.
		return err
	}
	return add(true)
}
