package runs

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/tagged"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/journal"
)

// This file makes the records that registrars keep of runs. replay.go reads them.

const (
	flushTimeout = 2 * time.Second       // How long a node waits for registrars to store its records.
	briefRun     = 20 * time.Millisecond // The begin of a shorter run from the queue is not reported.
	maxSummary   = 1 << 10               // Bytes of the arguments from which the journal cuts a summary.
	maxReason    = 1 << 10               // Bytes of a reason that the journal keeps.
	maxDetails   = 96 << 10              // Bytes of details that it keeps.
)

// details has what an [End] says beyond the run and its result, as records and logs store it.
type details struct {
	Exit      *storedExit `json:"exit,omitempty"`
	Source    string      `json:"source,omitempty"`
	ErrorType string      `json:"error_type,omitempty"`
	Stack     string      `json:"stack,omitempty"`
	Message   string      `json:"message,omitempty"` // The reason of a failure, if the run in a record lacks its end.
}

// A storedExit is a [job.Exit] in details.
type storedExit struct {
	Status    uint8  `json:"status"`
	Signal    string `json:"signal,omitempty"`
	Leftovers int    `json:"leftovers,omitempty"`
}

func detailsOf(end *End) details {
	d := details{Source: end.Source, ErrorType: end.ErrorType, Stack: end.Stack}
	if end.Run.State == journal.RunFailed && len(end.Run.Reason) > maxReason {
		d.Message = end.Run.Reason
	}
	if e := end.Exit; e != nil {
		d.Exit = &storedExit{e.Status, e.Signal, e.Leftovers}
	}
	return d
}

// encode returns d as JSON that fits into a record. One byte of a text may take six there.
func (d *details) encode() []byte {
	for fit := *d; ; fit.Stack, fit.Message = job.CutMiddle(fit.Stack, len(fit.Stack)/2), job.CutMiddle(fit.Message, len(fit.Message)/2) {
		if data, _ := json.Marshal(fit); len(data) <= maxDetails || fit.Stack+fit.Message == "" { // All of its types can be encoded.
			return data
		}
	}
}

// RecordedEnd returns the end of run as its record has it, without the result.
func RecordedEnd(run journal.Run, record *journal.RunRecord) End {
	var d details
	_ = json.Unmarshal(record.Details, &d) // Most runs have none.
	return d.end(run)
}

// end is the reverse of detailsOf.
func (d *details) end(run journal.Run) End {
	run.Reason = cmp.Or(d.Message, run.Reason)
	end := End{Run: run, Source: d.Source, ErrorType: d.ErrorType, Stack: d.Stack}
	if e := d.Exit; e != nil {
		end.Exit = &job.Exit{Status: e.Status, Signal: e.Signal, Leftovers: e.Leftovers}
	}
	return end
}

// describe fills in what a new run r says about itself, except for its state.
func (m *Manager) describe(r *run, s *start, by string) {
	r.id = s.ID
	r.record = recordOf(s.ID, s.Actor, by, &s.Spec, r.private)
	r.Run = r.record.Run
	r.Run.Node = m.node.ID().Node
	r.Run.Kept = true
	r.Run.Summary = ""
}

// recordOf returns the record of a new run, without a state, a time and a node.
func recordOf(id identity.UUID, actor identity.ActorID, by string, spec *job.Spec, isPrivate bool) *journal.RunRecord {
	record := &journal.RunRecord{Key: spec.Key, Request: spec.Request, NoArgs: true, Run: journal.Run{
		ID: id, Actor: actor, Endpoint: spec.Endpoint, By: by,
		Label: spec.Label, Batch: spec.Batch, Repeats: spec.Repeats, Priority: spec.Priority, Group: spec.Group,
	}}
	if isPrivate {
		return record
	}
	record.Run.Summary = summaryOf(spec)
	if spec.Size() <= journal.MaxRecordArgs {
		record.Args, record.NoArgs = argumentsOf(spec), false
		record.Options = optionsOf(spec)
	}
	record.HideStdin()
	return record
}

// argumentsOf returns the arguments as JSON. Of a program, it leaves out the variables, which often hold secrets.
func argumentsOf(s *job.Spec) []byte {
	if s.Program == nil {
		return s.Arg
	}
	var stored struct {
		Args  []string `json:"args"`
		Exact [][]byte `json:"args_base64,omitempty"` // Only if some are not UTF-8.
		Dir   string   `json:"dir,omitempty"`
	}
	stored.Args, stored.Dir = []string{}, s.Program.Dir
	for _, arg := range s.Program.Args {
		stored.Args = append(stored.Args, string(arg))
		if !utf8.Valid(arg) {
			stored.Exact = s.Program.Args
		}
	}
	data, _ := json.Marshal(stored) // All of its types can be encoded.
	return data
}

// summaryOf returns the start of the arguments, for people.
func summaryOf(s *job.Spec) string {
	if s.Program == nil {
		if job.IsEmpty(s.Arg) {
			return ""
		}
		text := tagged.Summary(s.Arg)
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

// currentRecord returns the record of r, without what only its end has. The manager's lock is held.
func (r *run) currentRecord() journal.RunRecord {
	record := *r.record
	record.Run = r.Run
	record.Run.Summary = r.record.Run.Summary
	return record
}

// report tells the registrars the present state of r. At its end, r.Result is still set. m.mu is held.
func (m *Manager) report(r *run) {
	record := r.currentRecord()
	if !r.Run.IsOver() {
		if r.first != nil {
			*r.first = record
		}
		m.node.Journal().Report(record)
		return
	}
	d := detailsOf(&r.End)
	record.Frames = r.output.last
	r.isRead = job.IsEmpty(r.Result) && record.Frames == 0
	if r.private {
		record.NoResult = !job.IsEmpty(r.Result)
		d.Stack = ""
		d.Message = ""
		record.Run.Reason = r.publicReason()
	} else {
		record.Result, record.Output = r.Result, r.output.lastFrames()
		r.fitsRecord = len(r.Result) <= journal.MaxRecordResult && record.Frames == uint64(len(record.Output)) && r.output.length <= journal.MaxRecordOutput
	}
	if d != (details{}) {
		record.Details = d.encode()
	}
	r.record = nil
	if r.taken != nil {
		m.noteEnd(r.taken, record)
		return
	}
	m.node.Journal().Report(record)
}

// reportBegin is report for a run that has just begun. Of a run from the queue, registrars know the node already, so
// they are spared a write if it ends at once. m.mu is held.
func (m *Manager) reportBegin(r *run) {
	if r.taken == nil {
		m.report(r)
		return
	}
	time.AfterFunc(briefRun, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if !r.Run.IsOver() {
			m.report(r)
		}
	})
}

// publicReason returns the reason of r for the history. The text of a failure may quote arguments or standard error.
func (r *run) publicReason() string {
	if r.private && r.Run.State == journal.RunFailed && r.Exit == nil {
		return "its pool keeps the details out of the history"
	}
	return r.Run.Reason
}

// listed returns the state of r for registrars, which store it if they have no record yet.
func (r *run) listed() journal.Run {
	listed := r.Run
	listed.Reason = r.publicReason()
	if r.isOnItsWay() { // The entry of the queue has the request, and must stay in force.
		listed.Moves = 0
	}
	return listed
}

// lastFrames returns the newest frames of o, at least as many as a record can hold.
func (o *output) lastFrames() (frames []journal.RunFrame) {
	first := len(o.blocks)
	for size := 0; first > 0 && size < 2*journal.MaxRecordOutput; first-- {
		size += len(o.blocks[first-1].Data)
	}
	for _, b := range o.blocks[first:] {
		for f := range b.frames() {
			frames = append(frames, journal.RunFrame{Kind: byte(f.Kind), Data: f.Data})
		}
	}
	return slices.Clip(frames[max(0, len(frames)-journal.MaxRecordFrames):])
}

// announce waits briefly until registrars list the new run r, so that its client finds it.
//
// A list decides whether a batch has ended, and where its cancel goes. So for a new run of a batch, announce waits for
// half of the registrars. isListed is false if they have not answered.
func (m *Manager) announce(ctx context.Context, r *run) (isListed bool) {
	m.mu.Lock()
	record := *r.first
	r.first = nil
	m.mu.Unlock()
	if record.Run.Batch != (identity.UUID{}) {
		return m.node.Journal().Confirm(ctx, record) == nil
	}
	m.node.Journal().Announce(ctx, record)
	return true
}
