package runs

import (
	"bytes"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// failedRecord returns the record of a run that has failed to do spec.
func failedRecord(spec *job.Spec) journal.RunRecord {
	return journal.RunRecord{Args: argumentsOf(spec), Options: optionsOf(spec, false), Run: journal.Run{
		ID: identity.New(), State: journal.RunFailed, Endpoint: spec.Endpoint, Label: spec.Label, Batch: spec.Batch, Priority: spec.Priority, Group: spec.Group,
		Unique: spec.Unique, After: spec.After, Format: spec.Format,
	}}
}

func TestSpecOf_givesTheSameRequest(t *testing.T) {
	t.Parallel()
	// A repeated run needs no AfterList, which the store has under After, and no Reach, because it replaces nothing.
	// It is a request of its own, so it has no Aliases. No caller waits for it, so it lacks IsCall.
	if n := reflect.TypeFor[job.Spec]().NumField() + reflect.TypeFor[runopt.Options]().NumField() + reflect.TypeFor[job.ExecArgs]().NumField(); n != 50 {
		t.Errorf("a request has %d fields now; see to it that a repeated run gets the new ones", n)
	}
	env := map[string]string{"KEY": "hunter2", "EMPTY": ""}
	for _, want := range []job.Spec{
		{Endpoint: "resize", Arg: []byte(`{"w": 1e400}`), Unattended: Forever, Options: runopt.Options{LostAfter: runopt.NeverLost}},
		{Endpoint: "ocr", Options: runopt.Options{Retries: new(0), RetryOn: 3, RetryDelay: time.Minute, Unique: "page 1"}},
		{Endpoint: "index", Options: runopt.Options{Unique: "all", UniqueWhile: runopt.WhileWaiting, DeployWait: time.Minute, RequeueOnDrain: new(true)}},
		{Endpoint: "charge", Options: runopt.Options{AtMostOnce: true}},
		{Endpoint: "mail", Options: runopt.Options{AtLeastOnce: new(true)}},
		{Endpoint: "sum", Options: runopt.Options{After: identity.New(), AfterTree: true, AfterAny: true, DeployWait: -1, RequeueOnDrain: new(false)}},
		{Endpoint: "sum", Inputs: queue.Inputs{ID: identity.New(), IsTree: true, HasSucceeded: true}, HideResults: true},
		{Endpoint: "ping", NoInput: true, Unattended: time.Minute, Options: runopt.Options{Timeout: time.Second, Label: "night", Priority: -3, Group: "main", LostAfter: time.Hour}, Kill: true, AtOnce: 2},
		{Endpoint: "run", NoInput: true, Program: &job.ExecArgs{Args: [][]byte{[]byte("<a b>"), {}}, Merge: true, Dir: "sub", Env: env}},
		{Endpoint: "run", NoInput: true, Program: &job.ExecArgs{Args: [][]byte{[]byte("a"), {0xff}}, Dir: "\xfe", Env: map[string]string{}}},
	} {
		want.Batch, want.Format = identity.New(), "go"
		record := failedRecord(&want)
		want.Repeats = record.Run.ID
		if got, err := SpecOf(&record, env, false); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %+v, %v\nwant %+v, %+v", got, got.Program, err, want, want.Program)
		}
		if bytes.Contains(append(record.Options, record.Args...), []byte("hunter2")) {
			t.Errorf("the record has the value of a variable: %s, %s", record.Options, record.Args)
		}
	}
}

func TestSpecOf_refusesWhatWasNotKept(t *testing.T) {
	t.Parallel()
	sent := func(inputs ...job.Input) func(*journal.RunRecord) {
		return func(record *journal.RunRecord) {
			for _, in := range inputs {
				NoteInput(record, in)
			}
		}
	}
	data := job.Input{Bytes: []byte("a")}
	end := job.Input{End: true}
	program := new(job.ExecArgs)
	for _, tt := range []struct {
		spec   job.Spec
		change func(*journal.RunRecord)
		want   string
	}{
		{job.Spec{}, func(r *journal.RunRecord) { r.Args, r.NoArgs = nil, true }, "arguments were not kept"},
		{job.Spec{}, func(r *journal.RunRecord) { r.Options = nil }, "has not reported it"},
		{job.Spec{}, sent(), ""},
		{job.Spec{}, sent(data, end), "its input was not kept"},
		{job.Spec{}, func(r *journal.RunRecord) { r.Run.State = journal.RunLost }, "may have had input"},
		{job.Spec{}, func(r *journal.RunRecord) { r.Partial = true }, "may have had input"},
		{job.Spec{Program: program}, sent(), "may have had input"},
		{job.Spec{Program: program}, sent(end), ""},
		{job.Spec{Program: &job.ExecArgs{Files: true}}, sent(), "files"},
		{job.Spec{NoInput: true, Program: &job.ExecArgs{Env: map[string]string{"B": "1", "A": "2"}}}, sent(), "variables were not kept: A, B"},
	} {
		tt.spec.Batch = identity.New()
		record := failedRecord(&tt.spec)
		tt.change(&record)
		if _, err := SpecOf(&record, nil, false); (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want %q", record.Options, err, tt.want)
		}
		if spec, err := SpecOf(&record, nil, true); (err == nil && spec.NoInput) != (tt.want == "" || strings.Contains(tt.want, "input")) {
			t.Errorf("%s, with an empty input: got %+v, %v", record.Options, spec, err)
		}
	}
}

func TestRecordOf_theRetryOfAStepNamesItsInputs(t *testing.T) {
	t.Parallel()
	step := &job.Spec{Endpoint: "sum"}
	step.After, step.AfterTree = identity.New(), true
	spec, err := SpecOf(new(failedRecord(step)), nil, false)
	if err != nil {
		t.Fatal(err)
	}
	record := RecordOf(identity.New(), identity.ActorID{Name: "farm"}, "alice", &spec, false)
	if got := queue.InputsIn(record); got.ID != step.After || !got.IsTree {
		t.Errorf("the inputs are %+v", got)
	}
}
