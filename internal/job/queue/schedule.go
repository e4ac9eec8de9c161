package queue

import (
	"strings"
	"time"
	_ "time/tzdata" // Small images and Windows have no time zones.

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// RedeclareEvery is how often a node repeats a [Declared] that has schedules.
const RedeclareEvery = goworker.RedeclareEvery

// AppOwner returns the owner of the schedules that a pool declares, and of their runs, unless the pool names its owner.
// No token can have that name.
func AppOwner(pool string) string { return "app:" + pool }

// A Timing says when a schedule queues runs. Package cron checks it.
type Timing struct {
	Cron     string `json:"cron" cbor:"1,keyasint" doc:"Five fields as in a crontab, six with the seconds first, a word like @daily, or an interval like @every 30s."`
	Timezone string `json:"timezone,omitempty" cbor:"2,keyasint,omitempty" doc:"A name like Europe/Berlin. The default is UTC."`
	Overlap  string `json:"overlap,omitempty" cbor:"3,keyasint,omitempty" doc:"What a tick does while the last run has not ended: skip, which is the default, wait or replace."`
}

// A ScheduleKey identifies a schedule.
type ScheduleKey struct {
	Owner string `json:"owner" cbor:"4,keyasint" doc:"The owner of the schedule and of its runs. For one that a function declares, it is the pool's setting owner, or else app:POOL."`
	Name  string `json:"name" cbor:"5,keyasint" doc:"It is POOL/FUNCTION for one that a function declares."`
}

// A Schedule queues a copy of a run at each of its ticks. Stores keep it, so its fields must stay.
type Schedule struct {
	ScheduleKey
	Timing
	Template Add `cbor:"6,keyasint"` // It has a group, and no parts.
}

// A PoolSchedule is the schedule of a function, as its worker declares it.
type PoolSchedule struct {
	Timing
	Unique    string
	ExpiresIn time.Duration
}

// Declared has the schedules that the pools of a node declare.
type Declared struct {
	Node  identity.NodeID       `cbor:"1,keyasint"`
	Pools map[string][]Schedule `cbor:"2,keyasint,omitempty"` // By name. It has each pool that has loaded.
}

// A ScheduleAction is what a [ScheduleRequest] does.
type ScheduleAction string

// The actions.
const (
	ListSchedules  ScheduleAction = "list" // Those of Key.Owner, or all if that is empty.
	PutSchedule    ScheduleAction = "put"
	PauseSchedule  ScheduleAction = "pause"
	ResumeSchedule ScheduleAction = "resume"
	RunSchedule    ScheduleAction = "run"
	RemoveSchedule ScheduleAction = "remove"
	PauseOwner     ScheduleAction = "pause-owner" // As the cancel of all work of OnlyBy does.
)

// A ScheduleRequest lists schedules, or changes one. It may be repeated. The answer has their states, and More if a
// list has further pages.
type ScheduleRequest struct {
	Action ScheduleAction `cbor:"1,keyasint"`
	Key    ScheduleKey    `cbor:"2,keyasint"`
	Put    *Schedule      `cbor:"3,keyasint,omitempty"`
	ID     identity.UUID  `cbor:"4,keyasint,omitzero"`  // It is the same in a repeat. The run of RunSchedule gets it.
	By     string         `cbor:"5,keyasint,omitempty"` // Who asks.
	After  ScheduleKey    `cbor:"6,keyasint,omitzero"`  // The last one of the previous page.
	// The dispatcher applies only one of Only.Failing and Only.Troubled, so the client applies Only again.
	Only  ScheduleFilter `cbor:"7,keyasint,omitzero"`
	Limit int            `cbor:"8,keyasint,omitempty"` // The most that a page may have. Zero leaves that to the dispatcher.

	Reach  actorname.Set   `cbor:"20,keyasint,omitempty"` // The actors whose schedules the request may use.
	OnlyBy string          `cbor:"21,keyasint,omitempty"` // For PauseOwner: Key.Owner, or a name like alice/bob.
	Job    journal.Lineage `cbor:"22,keyasint,omitempty"` // That of the job which asks, if one does.
}

// A ScheduleFilter selects the schedules that match all of its fields which are set.
type ScheduleFilter struct {
	Name     string `cbor:"1,keyasint,omitempty"`
	Actor    string `cbor:"2,keyasint,omitempty"`
	Words    string `cbor:"3,keyasint,omitempty"` // The name has each of them, in any case.
	Failing  bool   `cbor:"4,keyasint,omitempty"` // See [ScheduleState.KeepsFailing].
	Troubled bool   `cbor:"5,keyasint,omitempty"` // It has a Reason, and is not paused.
}

// Selects reports whether s matches f.
func (f *ScheduleFilter) Selects(s *ScheduleState) bool {
	if f.Troubled && (s.Paused || s.Reason == "") {
		return false
	}
	return (!f.Failing || s.KeepsFailing()) && f.SelectsNames(s.Name, s.Actor)
}

// SelectsNames reports whether a schedule with that name and actor matches f, whatever its state.
func (f *ScheduleFilter) SelectsNames(name, actor string) bool {
	for word := range strings.FieldsSeq(f.Words) {
		if !strings.Contains(strings.ToLower(name), strings.ToLower(word)) {
			return false
		}
	}
	hasName := f.Name == "" || f.Name == name
	return hasName && (f.Actor == "" || f.Actor == actor)
}

// A ScheduleState describes a schedule, without the arguments of its runs.
type ScheduleState struct {
	ScheduleKey
	Timing
	Actor     string        `json:"actor" cbor:"6,keyasint" doc:"The name of the actors that do the work."`
	Endpoint  string        `json:"endpoint" cbor:"7,keyasint"`
	Declared  bool          `json:"declared" cbor:"8,keyasint,omitempty" doc:"Whether a function declares it."`
	Paused    bool          `json:"paused" cbor:"9,keyasint,omitempty"`
	Next      time.Time     `json:"next,omitzero" cbor:"10,keyasint,omitzero" doc:"Its next tick. A paused schedule has none."`
	LastRun   identity.UUID `json:"last_run,omitzero" cbor:"11,keyasint,omitzero" doc:"The id of its latest run, or of the run that it shares by its unique text."`
	LastAt    time.Time     `json:"last_at,omitzero" cbor:"12,keyasint,omitzero" doc:"When that run was queued."`
	LastState string        `json:"last_state,omitempty" cbor:"13,keyasint,omitempty" doc:"The stored state of that run, while the history has it."`
	Skipped   int           `json:"skipped,omitempty" cbor:"14,keyasint,omitempty" doc:"How many ticks were skipped because that run had not ended."`
	Reason    string        `json:"reason,omitempty" cbor:"15,keyasint,omitempty" doc:"Who has paused it, why it cannot queue a run now, or a warning about its expression."`
	Failures  int           `json:"failures,omitempty" cbor:"16,keyasint,omitempty" doc:"How many of its runs have failed, timed out or been lost since the last one that succeeded."`

	Options runopt.ScheduleOptions `json:"options,omitzero" cbor:"30,keyasint,omitzero" doc:"What it sets for its runs."`
}

// KeepsFailing reports whether the schedule needs attention: it is not paused, and two runs in a row have failed. A higher
// number would leave a nightly job broken for days.
func (s *ScheduleState) KeepsFailing() bool { return !s.Paused && s.Failures >= 2 }

// SuspectSchedules has the schedules that may not tick at the times that their authors have meant.
type SuspectSchedules struct {
	Count int               `json:"count" cbor:"1,keyasint,omitempty"`
	Named []SuspectSchedule `json:"named,omitempty" cbor:"2,keyasint,omitempty" doc:"The first few of them."`
}

// A SuspectSchedule is a stored schedule with a warning, or a declared one that the dispatcher refuses for a typo.
type SuspectSchedule struct {
	ScheduleKey
	Reason string `json:"reason" cbor:"1,keyasint" doc:"What is wrong with its expression, and whether it ticks."`
}

// FailingSchedules has the schedules for which [ScheduleState.KeepsFailing] is true.
type FailingSchedules struct {
	Count int             `cbor:"1,keyasint,omitempty"`
	Named []ScheduleState `cbor:"2,keyasint,omitempty"` // The first ones by owner and name, with only these and Failures.
}

// Options returns those of the runs of s.
func (s *Schedule) Options() runopt.ScheduleOptions {
	run, waiting := &s.Template.Record.Run, &s.Template.Waiting
	o := waiting.Plan.Options()
	o.Priority = run.Priority
	o.Label, o.Unique = run.Label, run.Unique
	if limits := waiting.Limits; limits != nil {
		o.LostAfter = limits.LostAfter
		if !limits.IsDefault {
			o.Timeout = limits.Timeout
		}
	}
	return o.ForSchedule()
}
