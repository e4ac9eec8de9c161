package api

import (
	"encoding/json"
	"strconv"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/jsonscan"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// PreferSteps in the header Prefer asks for a heartbeat as soon as a call waits, and when it is sent to an actor. It is a
// preference, because a gateway refuses a header of Tandem's that it does not know.
const PreferSteps = "steps"

// PreferSeries in the header Prefer has a text that a job sends with a context that it holds, and with each request for
// work under that context. Once the job is canceled, no such work begins.
const PreferSeries = "series"

// A Frame is one message of a stream.
type Frame struct {
	Type     string            `json:"type" enum:"started,value,heartbeat,end,stdout,stderr,gap,files,retry" doc:"started: the endpoint runs, and value is its first one. value: one more. heartbeat: nothing happened for a while; SSE has a comment instead, unless the frame has the member waiting or progress. end: the last frame. A stream without it was cut. stdout, stderr: value is text from a program, or from a function if the client has asked for its logs. gap: frames of a run, up to seq, are no longer kept. files: bytes is a part of the tar archive with what a program was asked to fetch. retry: an attempt has failed or snoozed, and the run goes on. Skip frames of other types."`
	Seq      uint64            `json:"seq,omitempty" doc:"Number of the frame in the output of a run, from 1."`
	Context  string            `json:"context,omitempty" doc:"Id of the context, in the first and the last frame."`
	Instance string            `json:"instance,omitempty" doc:"The value of the header X-Tandem-Instance, in the frames started and end. A run has it in its state."`
	Value    json.RawMessage   `json:"value,omitempty" doc:"Any JSON."`
	Outcome  string            `json:"outcome,omitempty" enum:"ok,error,canceled,deadline,link_lost" doc:"How the work ended, in the last frame."`
	Result   json.RawMessage   `json:"result,omitempty" doc:"The result of the endpoint, if the outcome is ok. Any JSON."`
	Problem  *web.Problem      `json:"problem,omitempty" doc:"What went wrong, if the outcome is not ok."`
	Bytes    []byte            `json:"bytes,omitempty" doc:"The exact output of a program, if it is not UTF-8."`
	Dropped  uint64            `json:"dropped,omitempty" doc:"How many frames a gap stands for."`
	Log      bool              `json:"log,omitempty" doc:"The frame is from the log of a run whose function has printed. So a frame stdout is that text, and no output of a program. Only with the parameter logs."`
	Run      *journal.Run      `json:"run,omitempty" doc:"The state of a run, in the first and the last frame, and in retry."`
	Progress *journal.Progress `json:"progress,omitempty" doc:"In a heartbeat that comes when the job of a run has reported its progress."`
	Waiting  *Waiting          `json:"waiting,omitempty" doc:"In a heartbeat that comes when the work has waited 50 ms for a worker, or earlier."`
	Node     string            `json:"node,omitempty" doc:"Only with Prefer: steps, in a heartbeat that comes when the work is sent to an actor: the name of its node. The actor may still refuse the work."`
	Exit     *Exit             `json:"exit,omitempty" doc:"In the last frame of a program that has ended by itself."`
	Link     string            `json:"link,omitempty" doc:"In the last frame of a program whose exit status is not 0: its page in the dashboard, if the address of that is known."`
	Size     *int              `json:"size,omitempty" doc:"Only in application/vnd.tandem.frames: so many raw bytes follow the newline of this frame. They are its value, or in the last frame its result."`

	Raw []byte `json:"-"` // the bytes that Size counts
}

// WithBytes returns f with data as its raw bytes.
func (f Frame) WithBytes(data []byte) Frame {
	f.Size, f.Raw = new(len(data)), data
	return f
}

// LargeValue is the size from which the value of a frame is written without being copied.
const LargeValue = 32 << 10

// Send writes f to out, as the event with that id. id may be empty. A large value or result is written separately,
// because encoding it with the frame would copy it.
func (f Frame) Send(out *web.Stream, id string) error {
	switch v, result := f.Value, f.Result; {
	case f.Size != nil && f.isPlain():
		return out.AppendBytes(f.appendPlain, f.Raw)
	case f.Size != nil:
		return out.SendBytes(f, f.Raw)
	case len(v) >= LargeValue:
		f.Value = nil
		return out.SendWith(f.Type, id, f, "value", v)
	case len(result) >= LargeValue:
		f.Result = nil
		return out.SendWith(f.Type, id, f, "result", result)
	case f.isPlain():
		return out.Append(f.Type, id, f.appendPlain)
	}
	return out.Send(f.Type, id, f)
}

// isPlain reports whether appendPlain can encode f. That holds for most values, and for the end of a successful call or program.
func (f *Frame) isPlain() bool {
	hasOutput := len(f.Bytes) > 0 || f.Dropped != 0 || f.Log
	hasStatus := f.Run != nil || f.Waiting != nil || f.Progress != nil
	hasBadExit := f.Exit != nil && *f.Exit != Exit{}
	hasEndDetails := f.Problem != nil || hasBadExit || f.Link != ""
	if hasOutput || hasStatus || hasEndDetails {
		return false
	}
	return isPlainJSON(f.Value) && isPlainJSON(f.Result) && isPlainText(f.Node)
}

// isPlainJSON reports whether package json would write text as it is, or omit it.
func isPlainJSON(text []byte) bool { return len(text) == 0 || jsonscan.IsCompact(text) }

// isPlainText reports whether text certainly needs no escapes in a string of JSON.
func isPlainText(text string) bool {
	return !strings.ContainsAny(text, `"\`) && !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
}

// appendPlain appends the JSON of a plain frame to b, much faster than package json. Type, Context, Instance and Outcome
// are constants and ids, so they need no escapes.
func (f *Frame) appendPlain(b []byte) []byte {
	b = appendMember(b, `{"type":"`, f.Type, `"`)
	if f.Seq != 0 {
		b = strconv.AppendUint(append(b, `,"seq":`...), f.Seq, 10)
	}
	b = appendMember(b, `,"context":"`, f.Context, `"`)
	b = appendMember(b, `,"instance":"`, f.Instance, `"`)
	b = appendMember(b, `,"value":`, f.Value, "")
	b = appendMember(b, `,"outcome":"`, f.Outcome, `"`)
	b = appendMember(b, `,"result":`, f.Result, "")
	b = appendMember(b, `,"node":"`, f.Node, `"`)
	if f.Exit != nil {
		b = append(b, `,"exit":{"status":0}`...)
	}
	if f.Size != nil {
		b = strconv.AppendInt(append(b, `,"size":`...), int64(*f.Size), 10)
	}
	return append(b, '}')
}

// appendMember appends text between before and after, unless it is empty.
func appendMember[T ~string | ~[]byte](b []byte, before string, text T, after string) []byte {
	if len(text) == 0 {
		return b
	}
	return append(append(append(b, before...), text...), after...)
}

// Waiting is the position of work in the queue for workers, when it began to wait.
type Waiting struct {
	Ahead   int `json:"ahead" doc:"How many jobs come first."`
	Busy    int `json:"busy" doc:"How many workers are busy."`
	Workers int `json:"workers" doc:"How many workers there are."`
}

// An Exit says how a program has ended by itself.
type Exit struct {
	Status    uint8  `json:"status" doc:"As in shells: the exit status, or 128 plus the number of the signal."`
	Signal    string `json:"signal,omitempty" doc:"The name of that signal."`
	Leftovers int    `json:"leftovers,omitempty" doc:"How many processes were killed because they went on after the program."`
}
