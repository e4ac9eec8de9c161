package dashboard

import (
	"context"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/listing"
)

// maxJobs is how many jobs a list has.
const maxJobs = 200

// A jobList has the jobs that run or wait, and are not runs.
type jobList struct {
	Jobs  []jobInfo `json:"jobs"`
	More  bool      `json:"more,omitempty"`
	Doubt string    `json:"doubt,omitempty"`
}

type jobInfo struct {
	ID       identity.UUID `json:"id,omitzero"` // Work that a Go program starts has none while it waits.
	By       string        `json:"by"`
	Actor    string        `json:"actor"`
	Endpoint string        `json:"endpoint"`
	Since    time.Time     `json:"since"`
	Waiting  bool          `json:"waiting"`
	Node     string        `json:"node,omitempty"`
}

// listJobs returns the running and waiting jobs that are not runs, such as direct calls. u.Only, if set, limits the
// list to one owner. Nothing else about u matters, so users with the same limit share a cached answer. Doubt says why
// the list may be incomplete.
func (d *Dashboard) listJobs(r *http.Request, u user) (jobList, error) {
	return loadCached(r.Context(), d.listCache, cacheKeyOf(r, user{Only: u.Only}, ""), func(ctx context.Context) (jobList, error) {
		found, err := d.findJobs(ctx, u.Only, maxJobs)
		list := jobList{Jobs: []jobInfo{}, More: found.More, Doubt: found.Doubt}
		for _, j := range found.Jobs {
			list.Jobs = append(list.Jobs, jobInfo{j.ID, j.By, j.Actor, j.Endpoint, j.Since, j.State == listing.Waiting, j.Node})
		}
		return list, err
	})
}

// findJobs asks the cluster for up to limit running and waiting jobs of owner, or of everyone if owner is empty. It
// leaves out runs, which the dashboard reads from the history.
func (d *Dashboard) findJobs(ctx context.Context, owner string, limit int) (found listing.List, err error) {
	err = d.cfg.WithNode(ctx, func(n *cluster.Node) error {
		found, err = listing.Jobs(ctx, n, listing.Query{By: owner, Limit: limit, NoRuns: true})
		return err
	})
	return found, err
}
