package journal

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/identity"
)

// A RunRecord is a run with what only its owner and admins may read. Registrars keep it after the node is gone.
type RunRecord struct {
	Run    Run    `cbor:"1,keyasint"`
	Args   []byte `cbor:"2,keyasint,omitempty"` // JSON.
	Result []byte `cbor:"3,keyasint,omitempty"` // JSON.
	// Details is JSON with whatever else the node tells readers about the end, such as a stack trace.
	Details []byte     `cbor:"4,keyasint,omitempty"`
	Output  []RunFrame `cbor:"5,keyasint,omitempty"` // The last frames, without gaps.
	// Frames is how many frames the run has had. So the last one of Output has this number.
	Frames uint64 `cbor:"6,keyasint,omitempty"`

	// These say that the run had arguments or a result, and that the record lacks them.
	NoArgs   bool `cbor:"7,keyasint,omitempty"`
	NoResult bool `cbor:"8,keyasint,omitempty"`
	// Cut says that the first frame of Output lacks its beginning.
	Cut bool `cbor:"9,keyasint,omitempty"`
	// Partial says that the node's whole record of this state is missing. This one
	// then has no result and no output.
	Partial bool `cbor:"10,keyasint,omitempty"`

	// Key and Request are those of the run's [Claim], if it has one.
	Key     Hash `cbor:"11,keyasint,omitzero"`
	Request Hash `cbor:"12,keyasint,omitzero"`

	// Options has what else a node needs to do the job again. It has no arguments, and no values of variables.
	Options []byte `cbor:"13,keyasint,omitempty"`

	// NoRetry says that no attempt may follow this end. RetryIn, unless it is zero, is the pause that the job has asked for.
	NoRetry bool          `cbor:"14,keyasint,omitempty"`
	RetryIn time.Duration `cbor:"15,keyasint,omitempty"`
}

// A Hash is a SHA-256 sum.
type Hash = [32]byte

// A RunFrame is a piece of the output of a run.
type RunFrame struct {
	_    struct{} `cbor:",toarray"`
	Kind byte     // FrameValue, or another number for the bytes of a program.
	Data []byte
}

// FrameValue is the Kind of a [RunFrame] whose Data is JSON.
const FrameValue = 1

// Limits of a [RunRecord]. [RunRecord.Trim] leaves out what exceeds them.
const (
	// Limit (history): Arguments in the record of a run: {bytes}. Larger ones are not shown, and are kept only for the retry
	// of a run that has not succeeded.
	MaxRecordArgs   = 64 << 10
	MaxRecordResult = 512 << 10
	// Limit (history): Output of a run: the last {bytes} or {MaxRecordFrames} messages. Earlier output is only on the
	// run's node.
	MaxRecordOutput = 32 << 10 // Bytes of all frames.
	MaxRecordFrames = 500
	maxDetails      = 96 << 10
	maxSummary      = 200 // Characters.
)

// Size returns roughly how many bytes r takes in a message or in memory.
func (r *RunRecord) Size() int {
	size := 512 + len(r.Run.Reason) + len(r.Run.Label) + len(r.Run.Summary) + len(r.Args) + len(r.Result) + len(r.Details) + len(r.Options)
	size += len(r.Run.Unique) + len(r.Run.Ancestors)
	for _, a := range r.Run.Earlier() {
		size += 128 + len(a.Reason)
	}
	for _, f := range r.Output {
		size += 32 + len(f.Data)
	}
	return size
}

// Trim applies the limits of the history to r. It does not modify the slices that r has.
func (r *RunRecord) Trim() {
	r.HideStdin()
	r.Run.Reason, r.Run.Summary = clip(r.Run.Reason), oneLine(r.Run.Summary)
	if len(r.Args) > MaxRecordArgs {
		r.Args, r.NoArgs = nil, true
	}
	if len(r.Result) > MaxRecordResult {
		r.Result, r.NoResult = nil, true
	}
	if len(r.Details) > maxDetails {
		r.Details = nil
	}
	r.Frames = max(r.Frames, uint64(len(r.Output)))
	var kept []RunFrame
	room := MaxRecordOutput
	for _, f := range slices.Backward(r.Output) {
		if len(kept) == MaxRecordFrames || room == 0 {
			break
		}
		if len(f.Data) > room && f.Kind == FrameValue { // Unlike text, a value cannot be cut.
			break
		}
		if len(f.Data) > room {
			f.Data, r.Cut = f.Data[len(f.Data)-room:], true
		}
		// The copy lets the node free the rest of its output.
		kept, room = append(kept, RunFrame{Kind: f.Kind, Data: bytes.Clone(f.Data)}), room-len(f.Data)
	}
	slices.Reverse(kept)
	r.Output = kept
}

// Fit leaves out the arguments, the result and the output if r needs more than size bytes with them.
func (r *RunRecord) Fit(size int) {
	const texts = 12 << 10 // An upper bound for the names in r.Run, which Size does not count.
	if r.Size()+texts > size {
		r.NoArgs, r.NoResult = r.NoArgs || r.Args != nil, r.NoResult || r.Result != nil
		r.Args = nil
		r.Result = nil
		r.Details = nil
		r.Output = nil
		r.Cut = false
	}
}

// Text returns the output and the result for people. A value becomes a line: a string as it is, others as JSON.
func (r *RunRecord) Text() (text []byte) {
	for _, f := range slices.Concat(r.Output, []RunFrame{{Kind: FrameValue, Data: r.Result}}) {
		if f.Kind != FrameValue {
			text = append(text, f.Data...)
			continue
		}
		data := string(f.Data)
		if data == "" || data == "null" || data == "{}" {
			continue
		}
		var line string
		if json.Unmarshal(f.Data, &line) != nil {
			line = data
		}
		text = append(text, line+"\n"...)
	}
	return text[max(0, len(text)-maxOutput):]
}

// oneLine returns the start of text, with spaces in place of control characters.
func oneLine(text string) string {
	if len(text) <= maxSummary && utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl) {
		return text
	}
	var b strings.Builder
	n := 0
	for _, c := range text {
		if n++; n > maxSummary {
			return b.String() + "…"
		}
		if unicode.IsControl(c) {
			c = ' '
		}
		b.WriteRune(c)
	}
	return b.String()
}

// Check returns an error unless node can have made r. It sets the node, and applies the limits of the history.
func (r *RunRecord) Check(node identity.NodeID) error {
	if state := r.Run.State; state == RunUnknown || !slices.Contains(RunStates, state) {
		return errors.New("a run in a state that no node reports")
	}
	r.Run.Kept, r.Run.Attached = false, 0 // These would go stale in the store.
	r.Trim()
	return r.Run.check(node)
}
