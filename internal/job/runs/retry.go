package runs

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/stored/formats"
)

// This file puts into the record of a run what is needed to do its job again, and reads that.

// options is the content of [journal.RunRecord.Options]: all of a [job.Spec] that the rest of the record lacks.
type options struct {
	runopt.Options
	Unattended time.Duration `json:"unattended,omitempty"`
	Kill       bool          `json:"kill,omitempty"`
	AtOnce     int           `json:"at_once,omitempty"`
	// NoInput says that the input has ended before it had any data. HadInput says that it had some.
	// [journal.RunRecord.HideStdin] changes both.
	NoInput  bool `json:"no_input,omitempty"`
	HadInput bool `json:"had_input,omitempty"`

	LargeArgs bool `json:"large_args,omitempty"` // See [HasLargeArguments].

	Inputs      queue.Inputs `json:"inputs,omitzero"` // See [queue.InputsIn].
	HideResults bool         `json:"hide_results,omitempty"`

	IsProgram bool     `json:"program,omitempty"`
	Merge     bool     `json:"merge,omitempty"`
	Files     bool     `json:"files,omitempty"`
	Env       []string `json:"env,omitempty"` // Only the names.
	Dir       []byte   `json:"dir,omitempty"` // Only if it is not UTF-8, which the JSON of the arguments cannot hold.

	Trace   journal.TraceID `json:"trace,omitzero"`    // See [SetTrace].
	Aliases queue.Aliases   `json:"aliases,omitempty"` // See [queue.HashesOf].
}

// maxOptions is the size of the largest options that a record has.
const maxOptions = 4 << 10

// optionsOf encodes the settings of s that a rerun needs and the rest of the run's record lacks. It returns nil if they
// are too large, and the run then cannot be repeated.
func optionsOf(s *job.Spec, hasLargeArgs bool) []byte {
	o := options{
		Options: s.Options, Unattended: s.Unattended, Kill: s.Kill, AtOnce: s.AtOnce, NoInput: s.NoInput,
		Inputs: s.Inputs, HideResults: s.HideResults, Aliases: s.Aliases, LargeArgs: hasLargeArgs,
	}
	if p := s.Program; p != nil {
		o.IsProgram = true
		o.Merge = p.Merge
		o.Files = p.Files
		// Only the names are stored, because the values often are secrets.
		o.Env = slices.Sorted(maps.Keys(p.Env))
		// The directory is normally stored with the arguments, as a JSON string, which cannot hold such bytes.
		if !utf8.ValidString(p.Dir) {
			o.Dir = []byte(p.Dir)
		}
	}
	if data, err := json.Marshal(o); err == nil && len(data) <= maxOptions {
		return data
	}
	return nil
}

// leanOptionsOf returns the options for a record without arguments. It needs them only for the aliases of its request.
// Whoever finds options also believes what they say about the run's wait.
func leanOptionsOf(s *job.Spec) []byte {
	if len(s.Aliases) == 0 {
		return nil
	}
	o := options{Aliases: s.Aliases, HideResults: s.HideResults}
	o.AfterTree = s.AfterTree
	data, _ := json.Marshal(o) // All of its types can be encoded.
	return data
}

// NoteInput updates the options in record just before its run gets the input in. Input is not stored, so a later rerun
// must know whether there was any data, or only the end of the input. A nil record, or one without options, is left
// alone.
func NoteInput(record *journal.RunRecord, in job.Input) {
	var o options
	if record == nil || record.Options == nil || json.Unmarshal(record.Options, &o) != nil {
		return
	}
	if o.NoInput || o.HadInput { // Only the first input decides.
		return
	}
	o.NoInput, o.HadInput = in.End, !in.End
	record.Options, _ = json.Marshal(o) // All of its types can be encoded.
}

// A NotKeptError says what is missing to do the job of a run again.
type NotKeptError struct{ why string }

// Error says what is missing, and why.
func (e *NotKeptError) Error() string { return e.why }

// SpecOf returns the spec for a run that repeats the one of record. env has the values of its variables. If noInput is
// set, input that the run had is replaced with none. The error is a [*NotKeptError].
//
// The new run never cancels others with the same Group (Replace), because these may be newer than the original. It
// keeps the original's ancestors, but not its delay or start time.
func SpecOf(record *journal.RunRecord, env map[string]string, noInput bool) (job.Spec, error) {
	var o options
	switch {
	// A Partial record lacks the node's report. In any other record, missing arguments were dropped on purpose.
	case record.NoArgs && !record.Partial:
		return job.Spec{}, &NotKeptError{"its arguments were not kept: its pool has history: false, the history was full, or they exceed 64 KiB and the run has succeeded or was lost outside the queue"}
	case record.NoArgs, record.Options == nil, json.Unmarshal(record.Options, &o) != nil:
		return job.Spec{}, &NotKeptError{"the history lacks its request: its node has not reported it, or it has too many variables"}
	case o.Files:
		return job.Spec{}, &NotKeptError{"the files that it was sent were not kept"}
	}
	run := &record.Run
	if why := o.missingInput(record); why != "" && !noInput {
		return job.Spec{}, &NotKeptError{why}
	}
	spec := job.Spec{
		Options: o.Options, Endpoint: run.Endpoint, NoInput: o.NoInput || noInput, Unattended: o.Unattended, Kill: o.Kill,
		Batch: run.Batch, AtOnce: o.AtOnce, Repeats: run.ID, Parent: run.Parent, Ancestors: run.Ancestors,
		Inputs: o.Inputs, HideResults: o.HideResults, Format: formats.OfRecord(record),
	}
	spec.Label, spec.Unique = run.Label, run.Unique
	spec.Priority, spec.Group = run.Priority, run.Group
	// After is the work that the original waited for. The new run normally only reads its results. But a job with AfterAny
	// starts whether that work succeeded or failed, and expects to be told which, so it keeps the dependency.
	if o.AfterAny {
		spec.After = run.After
	} else if run.After != (identity.UUID{}) {
		spec.AfterTree = false
		spec.Inputs = queue.Inputs{ID: run.After, IsTree: o.AfterTree, HasSucceeded: !run.Begun.IsZero() || run.Attempts != nil}
	}
	if !o.IsProgram {
		spec.Arg = record.Args
		// The history has a placeholder for the argument "stdin". The new run gets empty input instead.
		if o.HadInput {
			spec.Arg = bytes.ReplaceAll(spec.Arg, []byte(journal.HiddenStdin), []byte(`"stdin":""`))
		}
		return spec, nil
	}
	var err error
	spec.Program, err = o.program(record.Args, env)
	return spec, err
}

// missingInput returns why the input of the run of record cannot be given again, or "". Input is never stored, so only
// a run that certainly had none can be repeated as it was.
func (o *options) missingInput(record *journal.RunRecord) string {
	run := &record.Run
	// Only the report of the end says whether an endpoint was sent anything. A Partial record lacks that report from
	// the node, and so does a run that was lost after it may have begun.
	isUnreported := record.Partial || run.State == journal.RunLost && !run.NeverBegun
	switch {
	case o.NoInput:
		return ""
	case o.HadInput:
		return "its input was not kept"
	// A program's standard input was open, so only NoInput would prove that it got nothing.
	case o.IsProgram, isUnreported:
		return "it may have had input, which was not kept"
	}
	return ""
}

// program rebuilds a program's invocation from the arguments in its record. The history has only the names of
// environment variables, so env must supply each value. Arguments that are not UTF-8 come from their exact copy.
func (o *options) program(args []byte, env map[string]string) (*job.ExecArgs, error) {
	var stored programArgs
	if err := json.Unmarshal(args, &stored); err != nil {
		return nil, &NotKeptError{"its arguments cannot be read: " + err.Error()}
	}
	// o.Dir is set only if the directory is not UTF-8, which the JSON string stored.Dir cannot hold.
	p := &job.ExecArgs{Args: stored.Exact, Merge: o.Merge, Dir: cmp.Or(string(o.Dir), stored.Dir), Env: make(map[string]string)}
	for i := 0; stored.Exact == nil && i < len(stored.Args); i++ {
		p.Args = append(p.Args, []byte(stored.Args[i]))
	}
	var missing []string
	for _, name := range o.Env {
		text, ok := env[name]
		p.Env[name] = text
		if !ok {
			missing = append(missing, name)
		}
	}
	if missing != nil {
		return nil, &NotKeptError{fmt.Sprintf("the values of its variables were not kept: %.200s", strings.Join(missing, ", "))}
	}
	return p, nil
}

// RetryOf returns the id of the queued run that repeats run, or zero if there is none.
func (c Client) RetryOf(ctx context.Context, run journal.Run) (identity.UUID, error) {
	record, err := c.recordAt(ctx, queue.RetryID(run.ID, run.By), run)
	return queue.RetryIn(&record), err
}
