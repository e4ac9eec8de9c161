package mcpserver

import (
	"bytes"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// The server looks at these MCP methods before the SDK handles them.
const (
	methodInitialize = "initialize"
	methodCancel     = "notifications/cancelled" //nolint:misspell // So MCP spells it.
	methodCall       = "tools/call"
)

// MaxBatch is how many messages a request may have. Only version 2025-03-26 has batches.
const MaxBatch = 64

// An envelope holds the fields of an MCP message that the server reads before it passes the message to the SDK.
type envelope struct {
	ID     json.RawMessage
	Method string
	Params struct {
		Name       string // name of the tool
		RequestID  json.RawMessage
		Reason     string
		ClientInfo struct{ Name string }
		Meta       struct {
			Kill        bool `json:"tandem/kill"`
			Traceparent any  // A wrong type must not spoil the message.
		} `json:"_meta"`
	}
}

// startsWork reports whether m may run for a long time.
func (m envelope) startsWork() bool {
	return m.Method == methodCall && m.Params.Name != mcptool.RunCancel
}

// A Body is the body of a request: one message, or a batch.
type Body struct {
	data     []byte
	messages []envelope // at least one
}

// ParseBody returns the body with that data. It fails only if the batch is too long. If the data is not valid, the
// answer of [Server.Serve] says what is wrong with it.
func ParseBody(data []byte) (Body, error) {
	var all []envelope
	if bytes.HasPrefix(bytes.TrimSpace(data), []byte("[")) {
		_ = json.Unmarshal(data, &all)
	}
	if len(all) == 0 { // It is a single message, or invalid.
		all = make([]envelope, 1)
		_ = json.Unmarshal(data, &all[0])
	}
	if len(all) > MaxBatch {
		return Body{}, web.Problemf(http.StatusRequestEntityTooLarge, "too-large", "the batch has more than %d messages", MaxBatch).WithHint("send less at once")
	}
	return Body{data, all}, nil
}

// metaIndex is the key in the _meta of a call that has its position in a batch. The SDK does not tell a tool which message
// it answers.
const metaIndex = "tandem/index"

// numbered returns the data of b, with metaIndex in each call of a batch. It leaves what is invalid to the SDK.
func (b Body) numbered() []byte {
	type object = map[string]json.RawMessage
	var batch []object
	if len(b.messages) == 1 || json.Unmarshal(b.data, &batch) != nil {
		return b.data
	}
	for i, message := range batch {
		var params, meta object
		if b.messages[i].Method != methodCall || json.Unmarshal(message["params"], &params) != nil || params == nil {
			continue
		}
		if text, ok := params["_meta"]; ok && json.Unmarshal(text, &meta) != nil {
			continue
		}
		if meta == nil {
			meta = object{}
		}
		meta[metaIndex] = encode(i)
		params["_meta"] = encode(meta)
		message["params"] = encode(params)
	}
	return encode(batch)
}

// encode returns v as JSON, in which no string is longer than the client has written it.
func encode(v any) []byte {
	var data bytes.Buffer
	e := json.NewEncoder(&data)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // All of v is valid JSON.
	return data.Bytes()
}

// messageOf returns the message of the call that has this _meta.
func (x *exchange) messageOf(meta map[string]any) envelope {
	if len(x.messages) == 1 {
		return x.messages[0]
	}
	if i, ok := meta[metaIndex].(float64); ok && i >= 0 && i < float64(len(x.messages)) {
		return x.messages[int(i)]
	}
	return envelope{}
}

// StartsWork reports whether the answer to b may take a long time.
func (b Body) StartsWork() bool { return slices.ContainsFunc(b.messages, envelope.startsWork) }
