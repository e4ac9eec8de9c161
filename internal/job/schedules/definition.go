package schedules

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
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
	Actor    string            `json:"actor" doc:"The name of the actors that do the work."`
	Endpoint string            `json:"endpoint,omitempty" doc:"By default run, or else the name of the actor."`
	Arg      json.RawMessage   `json:"arg,omitempty" doc:"The argument of the endpoint. The default is null."`
	Args     []string          `json:"args,omitempty" doc:"In place of arg, the arguments of a program."`
	Env      map[string]string `json:"env,omitempty" doc:"More variables for the program. Its pool must allow them."`
	Dir      string            `json:"dir,omitempty" doc:"The working directory of the program. Its pool must allow that."`
	// Format is that of Arg, and plain if it is empty; see package tagged. A request names it in its content type.
	Format string `json:"-"`
	runopt.ScheduleOptions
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
	w := &job.Work{Actor: d.Actor, Spec: job.Spec{Endpoint: d.Endpoint, Arg: d.Arg, Format: d.Format}}
	// The limit below counts only these options.
	w.Options = runopt.Options{Retries: d.Retries, RequeueOnDrain: d.RequeueOnDrain, Priority: d.Priority, Label: d.Label, Unique: d.Unique}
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
	var err error
	w.Options, err = d.Parse()
	return w, cmp.Or(
		checkName(name),
		identity.CheckName(actorname.Canonical(d.Actor)),
		cron.CheckLenient(d.Cron, d.Timezone, d.Overlap),
		err,
		runopt.CheckUniqueTicks(d.Unique, d.Overlap),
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
