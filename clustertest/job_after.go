package clustertest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

// after returns how the work has ended for which j has waited, or nil.
func (j *Job) after() *attempt.After {
	id := identity.New().String()
	if e := j.AfterErr; e != nil {
		return &attempt.After{ID: cmp.Or(e.ID, id), State: cmp.Or(e.State, "error"), Canceller: e.Canceller, Reason: e.Message}
	}
	if j.Results == nil {
		return nil
	}
	return &attempt.After{ID: id, State: "ok"}
}

// readAfter implements [attempt.ReadAfter]. It answers as a gateway does, so the handler's types are checked.
func (j *Job) readAfter(_ context.Context, part string, from int) ([]byte, error) {
	if e := j.AfterErr; e != nil {
		problem := map[string]string{"detail": e.Message, "error_type": e.Type, "canceller": e.Canceller}
		line, err := json.Marshal(map[string]any{"id": e.ID, "state": cmp.Or(e.State, "error"), "problem": problem})
		return append(line, '\n'), err
	}
	if part == attempt.PartResult && len(j.Results) != 1 {
		return nil, fmt.Errorf("the test has given the job %d results: read them with worker.Results", len(j.Results))
	}
	if part == attempt.PartError || from == len(j.Results) {
		return []byte(`{"end":true}` + "\n"), nil
	}
	payload, err := value.EncodeJSON(j.Results[from])
	if err != nil {
		return nil, fmt.Errorf("encode Results[%d] of the test's job: %w", from, err)
	}
	result, err := value.DecodeJSON(payload)
	return fmt.Appendf(nil, `{"result":%s}`+"\n", result), err
}
