package schedules

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/duration"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
)

const (
	// MaxRequest is the size of the largest encoded work of a schedule.
	// Limit (runs): Arguments and options of a schedule: {bytes}. Status 400.
	MaxRequest = 4 << 10
	maxName    = 100 // Bytes.
)

// A Definition is a schedule as a user gives it.
type Definition struct {
	queue.Timing
	Actor      string            `json:"actor" doc:"The name of the actors that do the work."`
	Endpoint   string            `json:"endpoint,omitempty" doc:"By default run, or else the name of the actor."`
	Arg        json.RawMessage   `json:"arg,omitempty" doc:"The argument of the endpoint. The default is null."`
	Args       []string          `json:"args,omitempty" doc:"In place of arg, the arguments of a program."`
	Env        map[string]string `json:"env,omitempty" doc:"More variables for the program. Its pool must allow them."`
	Dir        string            `json:"dir,omitempty" doc:"The working directory of the program. Its pool must allow that."`
	Timeout    string            `json:"timeout,omitempty" doc:"How long each run may work, like 10m."`
	Retries    *int              `json:"retries,omitempty" doc:"As the header X-Tandem-Retries."`
	RetryOn    string            `json:"retry_on,omitempty" doc:"As the header X-Tandem-Retry-On."`
	RetryDelay string            `json:"retry_delay,omitempty" doc:"As the header X-Tandem-Retry-Delay."`
	DeployWait string            `json:"deploy_wait,omitempty" doc:"As the header X-Tandem-Deploy-Wait."`
	LostAfter  string            `json:"lost_after,omitempty" doc:"The lease of each run. The default is that of its function or machine, or else 15m."`
	Priority   int               `json:"priority,omitempty" doc:"As the header X-Tandem-Priority."`
	Label      string            `json:"label,omitempty" doc:"A text by which to find the runs."`
	Unique     string            `json:"unique,omitempty" doc:"The unique text of its runs. overlap then applies to any open run of the owner with this text, and cannot be replace."`
	Expires    string            `json:"expires,omitempty" doc:"A run ends as deadline unless it has begun this long after it was queued, like 10m."`

	RequeueOnDrain *bool `json:"requeue_on_drain,omitempty" doc:"As the header X-Tandem-Requeue-On-Drain."`
}

// Check returns an error if no cluster would take d under that name. A cluster takes a typo in the expression only for
// a schedule that has it already, so the dispatcher refuses those.
func (d *Definition) Check(name string) error {
	_, err := d.work(name)
	return err
}

// work validates d, and returns the work that its runs do. Args, Env or Dir select a program, and Arg a function. With none
// of these, the work is tried as a program first, and then as a function with the argument null.
func (d *Definition) work(name string) (*job.Work, error) {
	w := &job.Work{Actor: d.Actor, Spec: job.Spec{Endpoint: d.Endpoint, Arg: d.Arg, Retries: d.Retries, Priority: d.Priority, Label: d.Label}}
	w.RequeueOnDrain, w.Unique = d.RequeueOnDrain, d.Unique
	isProgram := len(d.Args)+len(d.Env)+len(d.Dir) > 0
	switch {
	case len(d.Actor) > MaxRequest:
		return nil, fmt.Errorf("the actor of a schedule may have %d bytes with its key, and this one has %d", MaxRequest, len(d.Actor))
	case isProgram && d.Arg != nil:
		return nil, errors.New("give either JSON for an endpoint, or arguments and variables for a program")
	case d.Arg == nil:
		w.Program = &job.ExecArgs{Env: d.Env, Dir: d.Dir}
	}
	for _, arg := range d.Args {
		w.Program.Args = append(w.Program.Args, []byte(arg))
	}
	if !isProgram {
		// Instead supplies the argument if the endpoint turns out to be a function.
		w.Instead = func(context.Context) (value.JSON, error) { return value.JSON(value.Null), nil }
	}
	// The arguments and options are stored with the schedule and with each of its runs, so they must be small.
	if size := len(queue.Marshal(w.Spec)); size > MaxRequest {
		return nil, fmt.Errorf("the arguments and options of a schedule may have %d bytes, and these have %d; let the job load its data", MaxRequest, size)
	}
	// Each parse fills in one option of w, and the first error is returned. withUnit reads a plain number as seconds.
	return w, cmp.Or(
		checkName(name),
		identity.CheckName(actorname.Canonical(d.Actor)),
		cron.CheckLenient(d.Cron, d.Timezone, d.Overlap),
		parse(&w.Timeout, "timeout", withUnit(d.Timeout), parsePositive),
		parse(&w.RetryOn, "retry on", d.RetryOn, job.ParseRetryOn),
		parse(&w.RetryDelay, "retry delay", withUnit(d.RetryDelay), job.ParseRetryDelay),
		parse(&w.DeployWait, "deploy wait", withUnit(d.DeployWait), job.ParseDeployWait),
		parse(&w.LostAfter, "lost after", withUnit(d.LostAfter), job.ParseLostAfter),
		parse(&w.ExpiresIn, "expires", withUnit(d.Expires), parsePositive),
		job.CheckUniqueTicks(d.Unique, d.Overlap),
		runs.CheckSpec(&w.Spec),
	)
}

// checkName checks the name of a schedule that a user adds. It refuses a slash, which is reserved for the schedules
// that pools declare in code.
func checkName(name string) error {
	const punctuation = "._-:"
	isOther := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune(punctuation, r)
	}
	hasValidLength := name != "" && len(name) <= maxName
	if !hasValidLength || strings.ContainsFunc(name, isOther) || strings.ContainsAny(name[:1], punctuation) {
		return fmt.Errorf("schedule %.40q: a name has up to %d bytes of letters, digits and %q, and begins with a letter or digit", name, maxName, punctuation)
	}
	return nil
}

// parse sets an option, unless its text is empty.
func parse[T any](option *T, name, text string, read func(string) (T, error)) (err error) {
	if text == "" {
		return nil
	}
	if *option, err = read(text); err != nil {
		return fmt.Errorf("%s %.40q: %w", name, text, err)
	}
	return nil
}

// withUnit lets a plain number count seconds, as in all durations of requests.
func withUnit(text string) string {
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		return text + "s"
	}
	return text
}

// parsePositive parses a duration that must be greater than zero.
func parsePositive(text string) (time.Duration, error) {
	d, err := duration.Parse(text)
	if err != nil || d <= 0 {
		return 0, errors.New("give a positive duration, like 30s or 10m")
	}
	return d, nil
}
