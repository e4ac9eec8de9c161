package mcpworker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/tandem-actors/tandem/worker"
)

// A toolError is the failure that a tool has reported in its result.
type toolError struct{ text string }

func (e *toolError) Error() string { return e.text }

// ErrorType returns the type of the error for callers and in telemetry.
func (*toolError) ErrorType() string { return "mcp_tool" }

// maxErrorText is how many characters of a tool's failure become the text of the job's error.
const maxErrorText = 2000

// callTool runs one job, and returns the result of the tool. Progress becomes messages. If the tool has failed, its
// result is the last message, and the job fails with its text.
func (s *Server) callTool(ctx context.Context, job *worker.Job, name string, arg json.RawMessage) (json.RawMessage, error) {
	if len(arg) == 0 || string(arg) == "null" {
		arg = json.RawMessage("{}")
	}
	if arg[0] != '{' {
		return nil, worker.BadRequest(errors.New(`the argument of a tool must be an object, like {"name": "value"}`))
	}
	params := s.params(object{"name": name, "arguments": arg})
	for key, text := range map[string]string{"traceparent": job.Traceparent, "tracestate": job.Tracestate, "baggage": job.Baggage} {
		if text != "" {
			params["_meta"].(object)[key] = text
		}
	}
	// Wait for a ping in progress, because a call could delay its answer.
	s.pinging.RLock()
	s.pinging.RUnlock() //nolint:staticcheck // The call only waits for the end of a ping.
	// Sending progress fails only after a cancel, so its error is ignored.
	result, err := s.rpc.call(ctx, "tools/call", params, func(p progress) { _ = job.Send(p) })
	if refusal, ok := errors.AsType[*rpcError](err); ok && refusal.Code == codeInvalidParams {
		err = worker.BadRequest(err)
	}
	var r struct {
		IsError bool
		Content []struct{ Text string }
	}
	// A result of another form counts as a success, and reaches the caller unchanged.
	_ = json.Unmarshal(result, &r)
	if err != nil || !r.IsError {
		return result, err
	}
	var texts []string
	for _, c := range r.Content {
		texts = append(texts, c.Text)
	}
	text := []rune(cmp.Or(strings.TrimSpace(strings.Join(texts, "\n")), "the tool has failed"))
	_ = job.Send(result) // If it is too large, the error still has its text.
	// Tools report wrong arguments in this way, so the failure says nothing about the health of the server.
	return nil, worker.BadRequest(&toolError{string(text[:min(len(text), maxErrorText)])})
}
