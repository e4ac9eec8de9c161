package runs

import (
	"cmp"
	"encoding/json"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file makes the records that registrars keep of runs. replay.go reads them.

const (
	maxSummary = 1 << 10  // Bytes of the arguments from which the journal cuts a summary.
	maxDetails = 96 << 10 // Bytes of details that it keeps.
)

// MaxReason is how many bytes of a reason the journal keeps. It adds a mark to a longer one.
const MaxReason = 1 << 10

// Details has what an [End] says beyond the run and its result, as records and logs store it.
type Details struct {
	queue.CancelDetails // Only records have it.

	Exit      *storedExit  `json:"exit,omitempty"`
	Source    string       `json:"source,omitempty"`
	ErrorType string       `json:"error_type,omitempty"`
	Rejected  bool         `json:"rejected,omitempty"`
	Stack     string       `json:"stack,omitempty"`
	Message   string       `json:"message,omitempty"` // The reason of a failure, if the run in a record lacks its end.
	Log       *RecordedLog `json:"log,omitempty"`     // Only records have it.

	// MayHaveCopy says that the node stores the result beside the record, which cannot hold it.
	MayHaveCopy bool `json:"may_have_copy,omitempty"`
}

// A storedExit is a [job.Exit] in details.
type storedExit struct {
	Status    uint8  `json:"status"`
	Signal    string `json:"signal,omitempty"`
	Leftovers int    `json:"leftovers,omitempty"`
}

// DetailsOf returns the parts of end that are stored beside the run. The text of a failure is included only if it is
// too long for the run's Reason.
func DetailsOf(end *End) Details {
	d := Details{Source: end.Source, ErrorType: end.ErrorType, Rejected: end.IsRejected, Stack: end.Stack}
	if end.Run.State == journal.RunFailed && len(end.Run.Reason) > MaxReason {
		d.Message = end.Run.Reason
	}
	if e := end.Exit; e != nil {
		d.Exit = &storedExit{e.Status, e.Signal, e.Leftovers}
	}
	return d
}

// Encode returns d as JSON that fits into a record. Escaping can make a text six times as long, so Encode halves the
// stack trace and the message until the result fits.
func (d *Details) Encode() []byte {
	for fit := *d; ; fit.Stack, fit.Message = job.CutMiddle(fit.Stack, len(fit.Stack)/2), job.CutMiddle(fit.Message, len(fit.Message)/2) {
		// Marshal cannot fail for these types. The loop also ends when nothing is left to cut.
		if data, _ := json.Marshal(fit); len(data) <= maxDetails || fit.Stack+fit.Message == "" {
			return data
		}
	}
}

// RecordedEnd returns the end of run as its record has it, without the result.
func RecordedEnd(run journal.Run, record *journal.RunRecord) End {
	var d Details
	_ = json.Unmarshal(record.Details, &d) // Most runs have none.
	return d.End(run)
}

// End combines run and its stored details into an [End] without a result. The full message, if d has one, replaces the
// run's shortened reason.
func (d *Details) End(run journal.Run) End {
	run.Reason = cmp.Or(d.Message, run.Reason)
	end := End{Run: run, Source: d.Source, ErrorType: d.ErrorType, IsRejected: d.Rejected, Stack: d.Stack}
	if e := d.Exit; e != nil {
		end.Exit = &job.Exit{Status: e.Status, Signal: e.Signal, Leftovers: e.Leftovers}
	}
	return end
}

// RecordOf returns the history's record of a new run, without a state, a time and a node. The arguments are left out if
// they are too large, or if isPrivate says that the pool keeps them out of the history.
func RecordOf(id identity.UUID, actor identity.ActorID, by string, spec *job.Spec, isPrivate bool) *journal.RunRecord {
	record := &journal.RunRecord{Key: spec.Key, Request: spec.Request, NoArgs: true, Run: journal.Run{
		ID: id, Actor: actor, Endpoint: spec.Endpoint, By: by, Format: spec.Format,
		Label: spec.Label, Batch: spec.Batch, Repeats: spec.Repeats, Priority: spec.Priority, Group: spec.Group,
	}}
	// Copy the references to other runs, such as the parent and the run to wait for.
	spec.Relate(&record.Run)
	if isPrivate {
		record.Options = leanOptionsOf(spec)
		return record
	}
	record.Run.Summary = summaryOf(spec)
	if spec.Size() <= journal.MaxRecordArgs {
		record.Args = argumentsOf(spec)
	}
	// The JSON of a program's arguments is larger than they are.
	record.NoArgs = max(spec.Size(), len(record.Args)) > journal.MaxRecordArgs
	if record.NoArgs {
		record.Args = nil
	}
	record.Options = optionsOf(spec, record.NoArgs)
	if record.Options == nil && record.NoArgs {
		record.Options = leanOptionsOf(spec)
	}
	// The history never keeps input, even if it is passed as the argument "stdin".
	record.HideStdin()
	return record
}

// programArgs are the arguments of a program in its record.
type programArgs struct {
	Args  []string `json:"args"`
	Exact [][]byte `json:"args_base64,omitempty"` // Only if some are not UTF-8.
	Dir   string   `json:"dir,omitempty"`
}

// argumentsOf returns the arguments as JSON. Of a program, it leaves out the variables, which often hold secrets.
func argumentsOf(s *job.Spec) []byte {
	if s.Program == nil {
		return s.Arg
	}
	stored := programArgs{Args: []string{}, Dir: s.Program.Dir}
	for _, arg := range s.Program.Args {
		stored.Args = append(stored.Args, string(arg))
		// JSON strings cannot hold such bytes, so an exact copy of all arguments is stored, too.
		if !utf8.Valid(arg) {
			stored.Exact = s.Program.Args
		}
	}
	data, _ := json.Marshal(stored) // All of its types can be encoded.
	return data
}

// summaryOf returns the start of the arguments, for display in lists. An argument of a program is quoted if it is
// empty, needs escapes, or contains a space.
func summaryOf(s *job.Spec) string {
	// A function has one JSON argument, which may have type tags that Summary makes readable.
	if s.Program == nil {
		if job.IsEmpty(s.Arg) {
			return ""
		}
		text := tagged.Summary(s.Format, s.Arg)
		return string(text[:min(len(text), maxSummary)])
	}
	var words []string
	for i, size := 0, 0; i < len(s.Program.Args) && size < maxSummary; i++ {
		word := string(s.Program.Args[i][:min(len(s.Program.Args[i]), maxSummary)])
		if quoted := strconv.Quote(word); word == "" || len(quoted) > len(word)+2 || strings.Contains(word, " ") {
			word = quoted
		}
		words, size = append(words, word), size+len(word)
	}
	return strings.Join(words, " ")
}
