package backend

import (
	"context"
	"slices"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/schedules"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

// schedulePage is how many schedules an answer has. They fit into the smallest message that a node may allow.
const schedulePage = 40

// onSchedules carries out a request about schedules. A change first looks it up, so that it touches none of another endpoint.
func (t *try) onSchedules(ctx context.Context) (a runapi.Answer, err error) {
	if t.Op == runapi.PutSchedule {
		return t.putSchedule(ctx)
	}
	gw := client.Schedules{Client: t.gw}
	q := schedules.Query{Owner: t.Owner, Only: queue.ScheduleFilter{Name: t.Schedule, Actor: actorname.Canonical(t.Actor)}}
	if t.Op == runapi.ListSchedules {
		q.After, q.Limit = t.Cursor, schedulePage
	}
	page, err := gw.Page(ctx, q)
	if err != nil {
		a.Failure = t.failureOf(err)
		a.Failure.MayHaveActed = false
		return a, nil
	}
	all := slices.DeleteFunc(page.Schedules, func(s queue.ScheduleState) bool { return !t.isFor(s.Owner, s.Actor, s.Endpoint) })
	if t.Op == runapi.ListSchedules {
		a.Cursor = page.Next
		for _, s := range all {
			plain, wrong := plainSchedule(&s)
			if wrong != nil {
				return runapi.Fail(runapi.Misuse, "cannot read the schedule %q: %v; build this program with the release of the servers", s.Name, wrong), nil
			}
			a.Schedules = append(a.Schedules, plain)
		}
		return a, nil
	}
	i := slices.IndexFunc(all, func(s queue.ScheduleState) bool { return s.Name == t.Schedule })
	if i < 0 {
		return runapi.Fail(runapi.NotFound, "this owner has no schedule %.255q for %s/%s; see all with: tandem schedule list", t.Schedule, t.Actor, t.Endpoint), nil
	}
	actions := map[runapi.Op]queue.ScheduleAction{
		runapi.PauseSchedule: queue.PauseSchedule, runapi.ResumeSchedule: queue.ResumeSchedule,
		runapi.RunSchedule: queue.RunSchedule, runapi.RemoveSchedule: queue.RemoveSchedule,
	}
	state, err := gw.Change(ctx, t.Schedule, all[i].Owner, actions[t.Op])
	return runapi.Answer{Run: state.LastRun}, err
}

func (t *try) putSchedule(ctx context.Context) (a runapi.Answer, err error) {
	d, a := t.definition()
	if a.Failure != nil {
		return a, nil
	}
	_, err = client.Schedules{Client: t.gw}.Put(ctx, t.Schedule, d)
	return a, err
}

// definition returns the schedule of the request, or an answer that refuses it.
func (t *try) definition() (_ *schedules.Definition, a runapi.Answer) {
	spec := t.spec()
	if size := len(queue.Marshal(spec)); size > schedules.MaxRequest {
		a = runapi.Fail(runapi.TooLarge, "the argument of a schedule may have %d bytes, and this has %d: let the run load its data", schedules.MaxRequest, size)
		a.Failure.Size, a.Failure.Limit = size, schedules.MaxRequest
		return nil, a
	}
	o, wrong := t.Options.Parse()
	if wrong != nil {
		return nil, runapi.Fail(runapi.Misuse, "RunOptions: %v", wrong)
	}
	d := &schedules.Definition{Timing: queue.Timing(t.Timing), Actor: t.Actor, Endpoint: t.Endpoint, Arg: t.Arg, ScheduleOptions: o.ForSchedule()}
	d.Format = spec.Format
	if spec.Program != nil && !setProgram(d, spec.Program) {
		return nil, runapi.Fail(runapi.BadArgument, "the Command of a schedule must be UTF-8: encode other bytes as hex")
	}
	if wrong := d.Check(t.Schedule); wrong != nil {
		return nil, runapi.Fail(runapi.Misuse, "%v", wrong)
	}
	return d, a
}

// setProgram makes d run p, and reports whether JSON can hold all texts of p.
func setProgram(d *schedules.Definition, p *job.ExecArgs) (isValid bool) {
	d.Arg = nil
	d.Env, d.Dir = p.Env, p.Dir
	isValid = utf8.ValidString(p.Dir)
	for _, arg := range p.Args {
		d.Args = append(d.Args, string(arg))
		isValid = isValid && utf8.Valid(arg)
	}
	for _, text := range p.Env {
		isValid = isValid && utf8.ValidString(text)
	}
	return isValid
}

func plainSchedule(s *queue.ScheduleState) (runapi.Schedule, error) {
	o, err := s.Options.Parse()
	return runapi.Schedule{Name: s.Name, Timing: runapi.Timing(s.Timing), Options: o.Plain(), Paused: s.Paused, Next: s.Next, LastRun: s.LastRun}, err
}
