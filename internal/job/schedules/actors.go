package schedules

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// OfActors returns the schedules that the Go actors of a node declare. It leaves out the actors that have an invalid
// one, which the receipt names.
func OfActors(d *goworker.Declaration) (*queue.Declared, *goworker.Receipt) {
	declared := &queue.Declared{Node: d.Node, Pools: make(map[string][]queue.Schedule)}
	receipt := &goworker.Receipt{Invalid: make(map[string]string)}
	for _, s := range d.Schedules {
		name := s.Actor + "/" + s.Endpoint
		spec, err := specOf(&s)
		if err = errors.Join(err, identity.CheckName(d.Owner)); err != nil {
			receipt.Invalid[s.Actor] = fmt.Sprintf("schedule %.255q: %v", name, err)
			continue
		}
		run := runs.Addition{By: d.Owner, Actor: s.Actor, Spec: forTicks(name, spec)}
		declared.Pools[s.Actor] = append(declared.Pools[s.Actor], queue.Schedule{
			ScheduleKey: queue.ScheduleKey{Owner: job.Owner(d.Owner), Name: name},
			Timing:      queue.Timing{Cron: s.Cron, Timezone: s.Timezone, Overlap: s.Overlap},
			Template:    *run.Inline(context.Background()),
		})
	}
	for actor := range receipt.Invalid { // Its Spawn fails, so its other schedules must not stay behind.
		delete(declared.Pools, actor)
	}
	return declared, receipt
}

// specOf checks s, and returns the work of its runs.
func specOf(s *goworker.Schedule) (job.Spec, error) {
	plain := s.Options
	plain.Unique, plain.ExpiresIn = s.Unique, s.ExpiresIn
	o, err := plain.Parse()
	return job.Spec{Endpoint: s.Endpoint, Arg: []byte(value.Null), Options: o}, cmp.Or(
		identity.CheckName(s.Actor),
		identity.CheckName(s.Endpoint),
		job.CheckPublic(s.Actor, s.Endpoint),
		cron.CheckLenient(s.Cron, s.Timezone, s.Overlap),
		err,
		runopt.CheckUniqueTicks(s.Unique, s.Overlap),
	)
}
