//go:build ignore

package main

import (
	"context"

	"github.com/tandem-actors/tandem/cluster"
)

// queueAll has a file of its own, because release 0.6.0 lacks QueueAll.
func (s *system) queueAll(ctx context.Context, jobs []echo) {
	runs := make([]cluster.NewRun[echo], len(jobs))
	for i, e := range jobs {
		runs[i].Arg = e
	}
	must(echoFunc.QueueAll(ctx, s.portal, runs))
}
