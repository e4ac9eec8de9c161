package dispatch

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
)

// maxSuspects is how many schedules with a doubtful expression the status of the queue names. The others are only counted.
const maxSuspects = 10

// typosIn returns the schedules of d whose expressions a new schedule cannot have, with the reasons.
func typosIn(d *queue.Declared) map[*queue.Schedule]error {
	typos := make(map[*queue.Schedule]error)
	for _, all := range d.Pools {
		for i := range all {
			if err := cron.Typo(all[i].Cron); err != nil {
				typos[&all[i]] = err
			}
		}
	}
	return typos
}

// suspects returns the declared schedules that are refused for a typo, and then the stored ones that tick with a warning.
func (st *scheduleTable) suspects() queue.SuspectSchedules {
	refused := st.refusedDeclarations()
	all := queue.SuspectSchedules{Count: len(refused), Named: refused[:min(len(refused), maxSuspects)]}
	st.troubled.Ascend(func(c *schedule) bool {
		if c.warning == "" {
			return true
		}
		all.Count++
		if len(all.Named) < maxSuspects {
			all.Named = append(all.Named, queue.SuspectSchedule{ScheduleKey: c.ScheduleKey, Reason: strings.TrimPrefix(c.warning, "warning: ")})
		}
		return true
	})
	return all
}

// refusedDeclarations returns the schedules that live pools declare with a typo, and that are not stored with it,
// and those that a machine may not declare.
func (st *scheduleTable) refusedDeclarations() (refused []queue.SuspectSchedule) {
	for node, d := range st.declared {
		refused = append(refused, d.denied...)
		for s, typo := range d.typos {
			c := st.all[s.ScheduleKey]
			isStored := c != nil && c.Cron == s.Cron
			if isStored || !st.isUpOn(s.Template.Record.Run.Actor.Name, node) {
				continue
			}
			effect := "it does not tick"
			if c != nil {
				effect = "it keeps its earlier expression"
			}
			refused = append(refused, queue.SuspectSchedule{ScheduleKey: s.ScheduleKey, Reason: effect + ", because its code declares an invalid " + typo.Error()})
		}
	}
	slices.SortFunc(refused, func(a, b queue.SuspectSchedule) int {
		return cmp.Or(cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Reason, b.Reason))
	})
	return slices.Compact(refused) // Many nodes run the same code.
}
