package gateway

import (
	"bytes"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/tandem-actors/tandem/internal/node/mcptool"
	"github.com/tandem-actors/tandem/internal/value"
	"github.com/tandem-actors/tandem/internal/web"
)

// The gateway looks at these MCP methods before the SDK handles them.
const (
	methodInitialize = "initialize"
	methodCancel     = "notifications/cancelled" //nolint:misspell // So MCP spells it.
	methodCall       = "tools/call"
)

// An MCP request within these limits reserves no memory unless it starts work. So a cancel is never refused for load.
const (
	smallBytes  = 64 << 10
	smallValues = 256
)

// maxBatch is how many messages a request may have. Only version 2025-03-26 has batches.
const maxBatch = 64

// An envelope holds the fields of an MCP message that the gateway reads before it passes the message to the SDK.
type envelope struct {
	ID     json.RawMessage
	Method string
	Params struct {
		Name       string // name of the tool
		RequestID  json.RawMessage
		Reason     string
		ClientInfo struct{ Name string }
		Meta       struct {
			Kill bool `json:"tandem/kill"`
		} `json:"_meta"`
	}
}

// startsWork reports whether m may run for a long time.
func (m envelope) startsWork() bool {
	return m.Method == methodCall && m.Params.Name != mcptool.RunCancel
}

// readMessages reads the request of an MCP client into b, and returns its messages. There is at least one.
func (b *body) readMessages(w http.ResponseWriter, r *http.Request) (all []envelope, err error) {
	b.unmetered = smallBytes
	if err := b.read(w, r, b.g.cfg.MaxBody, costMCP); err != nil {
		return nil, err
	}
	values := value.CountValues(b.data)
	cost := costMCP*int64(len(b.data)) + costValue*max(0, values-smallValues)
	if len(b.data) > smallBytes || values > smallValues {
		if err := b.reserve(cost); err != nil {
			return nil, err
		}
	}
	// If the text is not valid, the SDK says what is wrong with it.
	if bytes.HasPrefix(bytes.TrimSpace(b.data), []byte("[")) {
		_ = json.Unmarshal(b.data, &all)
	}
	if len(all) == 0 { // It is a single message, or invalid.
		all = make([]envelope, 1)
		_ = json.Unmarshal(b.data, &all[0])
	}
	if len(all) > maxBatch {
		return nil, web.Problemf(http.StatusRequestEntityTooLarge, "too-large", "the batch has more than %d messages", maxBatch).WithHint("send less at once")
	}
	if slices.ContainsFunc(all, envelope.startsWork) { // Work holds its body for long, so a small one counts, too.
		err = b.reserve(cost)
	}
	return all, err
}
