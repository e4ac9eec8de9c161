package worker

import (
	"bytes"
	"math"
	"strconv"

	"github.com/tandem-actors/tandem/internal/base/jsonscan"
)

// This file has shortcuts around package json for the frames that come with every job.

// decodePlain decodes messages, results and credit in compact JSON. It reports false for all other input, and h may
// then be filled in part.
func decodePlain(body []byte, h *header) bool {
	rest, ok := bytes.CutPrefix(body, []byte(`{"`))
	for ok {
		var name []byte
		name, rest, _ = bytes.Cut(rest, []byte(`":`))
		n := jsonscan.Len(rest)
		if n == 0 || !h.setPlain(name, rest[:n:n]) {
			return false
		}
		if string(rest[n:]) == "}" {
			return true
		}
		rest, ok = bytes.CutPrefix(rest[n:], []byte(`,"`))
	}
	return false
}

// setPlain sets the member of that name to the JSON value text. It reports false if it does not know one of them.
func (h *header) setPlain(name, text []byte) (ok bool) {
	var err error
	switch string(name) {
	case "frame":
		for _, kind := range [...]Kind{KindMessage, KindResult, KindCredit} {
			if text[0] == '"' && string(text[1:len(text)-1]) == string(kind) {
				h.Kind = kind
				return true
			}
		}
		return false
	case "id":
		h.ID, err = strconv.ParseUint(string(text), 10, 64)
	case "value":
		h.Value = text
	case "bytes":
		h.Size = new(int)
		*h.Size, err = strconv.Atoi(string(text))
	case "credit":
		h.Credit, err = strconv.Atoi(string(text))
	case "clean":
		h.Clean = string(text) == "true"
		return h.Clean || string(text) == "false"
	default:
		return false
	}
	return err == nil
}

// appendPlain appends the JSON of a call, a message, a result or credit to b. It reports false if package json must
// encode h.
func appendPlain(b []byte, h header) (_ []byte, ok bool) {
	f := h.Frame
	if len(f.Arg)+len(f.Value) > large { // Growing b would make one more copy.
		return b, false
	}
	switch f.Kind {
	case KindCall, KindMessage, KindResult, KindCredit:
	default:
		return b, false
	}
	if f.ID > math.MaxInt64 || hasHelloMembers(f) || hasRareJobMembers(f) { // The code below cannot write these.
		return b, false
	}
	o := object{text: append(append(append(b, `{"frame":"`...), f.Kind...), '"'), isPlain: true}
	o.addInt("id", int64(f.ID))
	o.addString("endpoint", f.Endpoint)
	o.addJSON("arg", f.Arg)
	o.addString("traceparent", f.Traceparent)
	o.addString("tracestate", f.Tracestate)
	o.addString("baggage", f.Baggage)
	o.addInt("deadline_ms", f.DeadlineMS)
	o.addString("mark", f.Mark)
	o.addString("job_id", f.JobID)
	o.addString("node", f.Node)
	o.addString("caller", f.Caller)
	o.addString("caller_id", f.CallerID)
	o.addString("token", f.Token)
	o.addInt("window", int64(f.Window))
	o.addInt("max_bytes", int64(f.MaxBytes))
	o.addBool("plain", f.Plain)
	o.addString("format", f.Format)
	o.addInt("arg_size", int64(f.ArgSize))
	o.addInt("attempt", int64(f.Attempt))
	o.addInt("retries", int64(f.Retries))
	o.addInt("tick_ms", f.TickMS)
	o.addJSON("value", f.Value)
	o.addBool("end", f.End)
	o.addInt("credit", int64(f.Credit))
	o.addBool("mismatch", f.Mismatch)
	o.addBool("may_move", f.MayMove)
	o.addBool("strict", f.Strict)
	o.addBool("snooze", f.Snooze)
	o.addBool("clean", f.Clean)
	if h.Size != nil {
		o.text = strconv.AppendInt(o.begin("bytes"), int64(*h.Size), 10)
	}
	return append(o.text, '}'), o.isPlain
}

// hasHelloMembers reports whether f has a member with which a worker introduces itself.
func hasHelloMembers(f *Frame) bool {
	return f.Version != 0 || len(f.Endpoints)+len(f.Features)+len(f.LostAfter)+len(f.Defaults)+len(f.Schedules)+len(f.CodeHash) > 0
}

// hasRareJobMembers reports whether f describes a failure, a cancel, what else runs in the worker, or the work that a
// job has waited for.
func hasRareJobMembers(f *Frame) bool {
	hasFailure := f.Type+f.Message+f.Trace+f.Code != "" || f.NoRetry || f.RetryMS != 0
	hasCancel := f.Canceller+f.Reason+f.Left != "" || f.GraceMS != 0 || f.Safe
	hasOtherWork := len(f.Others)+len(f.Helpers) > 0 || f.After != nil || f.AfterURL+f.AfterToken+f.AfterProblem != ""
	hasFacts := f.Done || f.Late || f.Interrupted
	hasEnd := hasFailure || hasCancel || hasFacts
	return hasEnd || hasOtherWork
}

// An object is a JSON object that has a member already, and is not closed yet. Its methods omit zero values.
type object struct {
	text    []byte
	isPlain bool // no value needs escaping or compacting
}

// begin returns the text with the name of another member.
func (o *object) begin(name string) []byte {
	return append(append(append(o.text, `,"`...), name...), `":`...)
}

func (o *object) addInt(name string, n int64) {
	if n != 0 {
		o.text = strconv.AppendInt(o.begin(name), n, 10)
	}
}

func (o *object) addBool(name string, b bool) {
	if b {
		o.text = append(o.begin(name), "true"...)
	}
}

func (o *object) addString(name, s string) {
	if s == "" {
		return
	}
	for _, c := range []byte(s) {
		isPrintableASCII := ' ' <= c && c <= '~'
		if !isPrintableASCII || c == '"' || c == '\\' {
			o.isPlain = false
			return
		}
	}
	o.text = append(append(append(o.begin(name), '"'), s...), '"')
}

func (o *object) addJSON(name string, text []byte) {
	if jsonscan.IsCompact(text) {
		o.text = append(o.begin(name), text...)
	} else if len(text) > 0 {
		o.isPlain = false
	}
}
