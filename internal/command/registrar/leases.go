package registrar

import (
	"context"
	"iter"
	"strconv"
	"time"

	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

// leasesOf returns a function for ask that lists the leases that q selects.
func leasesOf(q httpapi.LeaseQuery) func(context.Context, *httpapi.Client) (httpapi.Leases, error) {
	if actorname.IsEntity(q.Name) {
		q.Name = actorname.Meant(q.Name)
	}
	return func(ctx context.Context, c *httpapi.Client) (httpapi.Leases, error) { return c.Leases(ctx, q) }
}

// listLeases is list --leases.
func (a *asker) listLeases(ctx context.Context, q httpapi.LeaseQuery) error {
	list, err := askFresh(ctx, a, leasesOf(q))
	if err != nil {
		return err
	}
	if err := a.show(list.Head, leases(list)); err != nil {
		return err
	}
	if more := list.Total - len(list.Leases); more > 0 {
		a.warn("%d more; --limit %d shows all", more, list.Total)
	}
	return nil
}

// remarkOnLeases adds a note to a list of actors: who holds name, or without a name, that there are leases.
func (a *asker) remarkOnLeases(ctx context.Context, name string) {
	if a.out.ForPrograms() {
		return
	}
	ctx, stop := context.WithTimeout(ctx, completionTime)
	defer stop()
	list, err := ask(ctx, a, leasesOf(httpapi.LeaseQuery{Name: name, Limit: 1}))
	if err != nil || len(list.Leases) == 0 {
		return // The list of actors is complete without the note.
	}
	if name == "" {
		a.remark("%s", cli.Named("see who holds the names of singletons and entities with: tandem actors --leases"))
		return
	}
	for _, line := range list.Leases[0].Lines() {
		a.remark("%s", line)
	}
}

// leases adds the methods of cli.Tabular to a type of the HTTP API.
type leases httpapi.Leases

// Table lists leases, one per line.
func (l leases) Table() cli.Table {
	t := cli.Table{Header: []string{"NAME", "HOLDER", "SINCE", "LAST HOLDER", "LOST", "WHY", "FENCE", "HOLDER UUID"}, Wide: 2}
	now := time.Now()
	for _, r := range l.Leases {
		var since, lost, fence, uuid string
		if r.Fence != 0 {
			since = cli.Ago(now, r.Since)
			fence = strconv.FormatUint(r.Fence, 10)
			uuid = r.Holder.UUID.String()
		}
		if r.Last.Why != "" {
			lost = cli.Ago(now, r.Last.At)
		}
		t.Rows = append(t.Rows, []string{
			actorname.Shown(r.Name), r.Holder.Name, since, r.Last.Holder.Name, lost, actorname.InText(r.Last.Why), fence, uuid,
		})
	}
	return t
}

// Names returns the names.
func (l leases) Names() iter.Seq[string] {
	return each(l.Leases, func(r lease.Lease) string { return r.Name })
}

// Items returns the leases.
func (l leases) Items() iter.Seq[any] { return items(l.Leases) }
