package pool

import (
	"encoding/json"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/value"
	"github.com/tandem-actors/tandem/worker"
)

// A payload is an argument, a message or a result of a job.
type payload = value.JSON

// checkSize returns an error if v is too large for a frame. It leaves 4 KiB for the other members of the frame.
func checkSize(v payload) error {
	if limit := worker.MaxFrame - 4<<10; len(v) > limit {
		return &cluster.TooLarge{Size: len(v), Limit: limit}
	}
	return nil
}

// setArg makes v the argument of the call frame f.
func (w *proc) setArg(f *worker.Frame, v payload) { f.Arg = json.RawMessage(v) }

// setValue makes v the value of the message frame f.
func (w *proc) setValue(f *worker.Frame, v payload) { f.Value = json.RawMessage(v) }

// valueOf returns the value of a message or result frame. An error means that the worker has violated the protocol.
func valueOf(f *worker.Frame) (payload, error) {
	if len(f.Value) == 0 && f.Kind == worker.KindResult {
		return nil, nil
	}
	v, err := value.ParseJSON(f.Value)
	if err != nil {
		return nil, &worker.BadFrame{Why: err.Error()}
	}
	return v, nil
}
