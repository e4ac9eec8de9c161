package cluster

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

// ScheduleInfo is the state of a schedule at one moment.
type ScheduleInfo struct {
	Name     string
	Schedule Schedule
	Paused   bool
	Next     time.Time // Its next tick. It is zero while the schedule is paused.
	LastRun  string    // The id of its latest run, or empty.

	_ [0]func()
}

// Schedule makes the cluster queue a run with arg at each tick of s, until [Func.Unschedule]. It replaces the owner's
// schedule of that name, even one of another endpoint, and a paused schedule stays paused. A name has letters, digits and
// "._-:". The argument and the options may take 4 KiB. p and the errors are as for [Func.Queue].
//
// Schedules belong to [Config.Owner], or to the token of a client. In a cluster with keys, all nodes can use those of the
// default owner. On a joined machine, the servers' file keys/owners must allow any other owner, and any that is the name
// of a login; otherwise the error matches [ErrDenied]. A new cluster allows all owners but logins.
func (f Func[Arg, Ret]) Schedule(ctx context.Context, p *Portal, name string, arg Arg, s Schedule) error {
	_, err := requestFor[Arg](ctx, p, string(f), runapi.PutSchedule).withName(name).withSchedule(&s).withArg(&arg).send(ctx)
	return err
}

// Unschedule removes a schedule. Its runs go on. The error matches [ErrNotFound] unless [Func.Schedules] lists the name.
func (f Func[Arg, Ret]) Unschedule(ctx context.Context, p *Portal, name string) error {
	_, err := requestFor[Arg](ctx, p, string(f), runapi.RemoveSchedule).withName(name).send(ctx)
	return err
}

// Schedules returns the owner's schedules of this endpoint at the name of p, sorted by name. One that the endpoint
// declares is named ACTOR/ENDPOINT.
func (f Func[Arg, Ret]) Schedules(ctx context.Context, p *Portal) ([]ScheduleInfo, error) {
	return requestFor[Arg](ctx, p, string(f), runapi.ListSchedules).listSchedules(ctx)
}

// PauseSchedule keeps a schedule from queuing runs, or lets it do so again. Its runs go on, and no tick is made up.
func (f Func[Arg, Ret]) PauseSchedule(ctx context.Context, p *Portal, name string, paused bool) error {
	op := runapi.ResumeSchedule
	if paused {
		op = runapi.PauseSchedule
	}
	_, err := requestFor[Arg](ctx, p, string(f), op).withName(name).send(ctx)
	return err
}

// RunSchedule queues a run of a schedule now. If one waits already, or has its Unique text, it returns that.
func (f Func[Arg, Ret]) RunSchedule(ctx context.Context, p *Portal, name string) (*Run[Ret], error) {
	return runOf[Ret](ctx, requestFor[Arg](ctx, p, string(f), runapi.RunSchedule).withName(name))
}

func (r *runRequest) withName(schedule string) *runRequest {
	r.Schedule = schedule
	return r
}

func (r *runRequest) withSchedule(s *Schedule) *runRequest {
	r.Timing = runapi.Timing{Cron: s.Cron, Timezone: s.Timezone, Overlap: s.Overlap}
	if r.err == nil {
		r.err = s.Options.checkForSchedule()
	}
	return r.withOptions(&s.Options)
}

// listSchedules sends r once for each page.
func (r *runRequest) listSchedules(ctx context.Context) (all []ScheduleInfo, _ error) {
	for {
		a, err := r.send(ctx)
		if err != nil {
			return nil, err
		}
		all, r.Cursor = append(all, scheduleInfos(a.Schedules)...), a.Cursor
		if a.Cursor == "" {
			return all, nil
		}
	}
}

func scheduleInfos(schedules []runapi.Schedule) (all []ScheduleInfo) {
	for _, s := range schedules {
		o := &s.Options
		options := RunOptions{
			Retries: o.Retries, RetryOn: o.RetryOn, RetryDelay: o.RetryDelay, DeployWait: o.DeployWait, Timeout: o.Timeout, LostAfter: o.LostAfter,
			Priority: o.Priority, Label: o.Label, RequeueOnDrain: o.RequeueOnDrain, Unique: o.Unique, ExpiresIn: o.ExpiresIn,
			AtLeastOnce: o.AtLeastOnce, AtMostOnce: o.AtMostOnce,
		}
		all = append(all, ScheduleInfo{
			Name: s.Name, Paused: s.Paused, Next: s.Next, LastRun: idText(s.LastRun),
			Schedule: Schedule{Cron: s.Timing.Cron, Timezone: s.Timing.Timezone, Overlap: s.Timing.Overlap, Options: options},
		})
	}
	return all
}
