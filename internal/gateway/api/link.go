package api

import (
	"context"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// Linked returns s with its link, for the client of the request of ctx.
func (s RunState) Linked(ctx context.Context) RunState {
	links := web.Links(ctx)
	switch {
	case s.Stopped != nil:
		s.Link = links.Explain(s.ID)
	case s.Canceled != nil:
		s.Link = links.Batch(s.Batch)
	default:
		s.Link = links.Run(s.ID)
	}
	return s
}

// SetLink puts link into the last frame of work, if that has a problem or a program that has failed.
func (f *Frame) SetLink(link string) {
	if f.Problem != nil {
		f.Problem.Link = link
	}
	if f.Exit != nil && f.Exit.Status != 0 {
		f.Link = link
	}
}

// LinkOfJob returns the link for a job that has failed, and has that id. Work that has not begun has no page, and neither
// has a run whose start has failed.
func LinkOfJob(ctx context.Context, end *job.End, id identity.UUID) string {
	if !end.MayHaveBegun || end.Spec.Unattended > 0 {
		return ""
	}
	return web.Links(ctx).Explain(id)
}
