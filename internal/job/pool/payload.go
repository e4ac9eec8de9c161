package pool

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/codec/meaning"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/worker"
)

const (
	// defaultMaxMessage is the default of MaxMessage in [cluster.Config].
	defaultMaxMessage = 64 << 20
	// maxFrameValue is the longest JSON value that every worker takes. It leaves 4 KiB for the other members of the
	// frame.
	maxFrameValue = worker.MaxFrame - 4<<10
)

// A payload is an argument, a message or a result of a job: either raw bytes or JSON.
type payload = value.Data

// null is the payload of no value.
var null = payload{JSON: value.JSON(value.Null)}

// decode returns the bytes or the JSON that a caller sent.
func decode(sent value.Undecoded) (v payload, err error) {
	if sent.IsBytes() {
		v.Bytes, err = sent.Bytes()
	} else {
		v.JSON, err = sent.JSON()
	}
	return v, err
}

// formatOf returns the format of sent, the argument of the endpoint that runs in ctx. Whoever passes on an argument
// names its format. Go code names none for CBOR, so that most calls between actors carry none.
func formatOf(ctx context.Context, sent value.Undecoded) string {
	switch format := work.ReceivedFormat(ctx); {
	case format != "":
		return format
	case sent.IsCBOR():
		return tagged.FormatGo
	}
	return tagged.FormatPlain
}

// isPlain reports whether the argument of j may look like the packed ones of a Python function, but is none. The worker
// unpacks those while they arrive.
func (j *job) isPlain() bool {
	return j.format != tagged.FormatTags && (j.arg.IsKept || tagged.HasMagic(j.arg.Bytes))
}

// asJSON returns v as JSON, with bytes in base64. It fails if the JSON is longer than limit.
func asJSON(v payload, limit int) (value.JSON, error) {
	size := len(v.JSON)
	if v.Bytes != nil {
		size = value.Base64Size(len(v.Bytes))
	}
	switch {
	case size > limit:
		return nil, &cluster.TooLarge{Size: size, Limit: limit}
	case v.Bytes != nil:
		return value.Base64(v.Bytes), nil
	}
	return v.JSON.OrNull(), nil
}

// maxBytes returns the size of the largest raw value that w takes and sends, or 0 if w knows only JSON.
func (w *proc) maxBytes() int {
	if !w.has(worker.FeatureBinary) {
		return 0
	}
	return w.cfg.MaxMessage
}

// widenPipesFor enlarges the pipes of w if a frame of that size would need many turns of reader and writer. Pipes are
// not wide from the start, because Linux limits the size of all pipes of a user together.
func (w *proc) widenPipesFor(size int) {
	if size >= 512<<10 {
		process.Widen(w.in)
		process.Widen(w.out)
	}
}

// encode returns v, a value of a job with that format, as the JSON or the raw bytes of a frame for w.
//
// Bytes stay raw if the worker supports that, and otherwise become base64 in JSON, with the lower size limit of a
// frame.
func (w *proc) encode(v payload, format string) (text json.RawMessage, raw []byte, err error) {
	// JavaScript marks large numbers with the suffix E0. A worker that does not know this gets the digits alone.
	if !w.has(worker.FeatureNumbers) {
		v.JSON = v.JSON.Unmarked()
		// The JSON library of a worker may refuse 10.0 for an integer, as Go's does.
		if tagged.IsFromGo(format) && !w.has(worker.FeatureFloats) {
			v.JSON = meaning.TrimFloats(v.JSON)
		}
	}
	// The limit is 0 for a worker that takes only JSON.
	limit := w.maxBytes()
	switch {
	case v.Bytes == nil || limit == 0:
		text, err := asJSON(v, max(limit, maxFrameValue))
		if err != nil && limit == 0 {
			err = fmt.Errorf("%w; a worker with a current library takes more, see tandem worker helper", err)
		}
		return json.RawMessage(text), nil, err
	case len(v.Bytes) > limit:
		return nil, nil, &cluster.TooLarge{Size: len(v.Bytes), Limit: limit}
	}
	return nil, v.Bytes, nil
}

// messageFrame returns the frame that passes sent, a message from the caller of a streaming job, to w.
func (w *proc) messageFrame(j *job, sent value.Undecoded) (*worker.Frame, error) {
	f := &worker.Frame{Kind: worker.KindMessage, ID: j.id}
	v, err := decode(sent)
	if err == nil {
		f.Value, f.Bytes, err = w.encode(v, j.format)
	}
	return f, err
}

// valueOf returns the value of a message or result frame, in the form in which the caller gets it. An
// error means that w has violated the protocol.
func (w *proc) valueOf(f *worker.Frame) (payload, error) {
	if f.Bytes != nil {
		return w.bytesOf(f.Bytes), nil
	}
	// A handler may return no result.
	if len(f.Value) == 0 && f.Kind == worker.KindResult {
		return null, nil
	}
	text, err := value.TakeJSON(f.Value)
	if err != nil {
		return payload{}, &worker.BadFrame{Why: err.Error()}
	}
	return payload{JSON: text}, nil
}

// bytesOf wraps raw bytes from w as a value for the caller.
//
// The pool does not know which type the caller expects. Raw bytes decode only into a []byte or JSON, while base64 text
// also fits a string or an interface. So bytes that a JSON frame could have carried stand for their base64, and callers
// need not care which features the worker has. Larger values are only bytes.
func (w *proc) bytesOf(raw []byte) payload {
	size := value.Base64Size(len(raw))
	return payload{Bytes: raw, AsBase64: size <= worker.MaxFrame && w.fitsMessage(size)}
}

// fitsMessage reports whether JSON of that size fits into a message of the node.
func (w *proc) fitsMessage(size int) bool { return value.PayloadSize(size) <= w.cfg.MaxMessage }
