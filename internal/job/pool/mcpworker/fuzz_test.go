package mcpworker

import (
	"bytes"
	"encoding/json"
	"io"
	"testing"
)

func FuzzConn_answersARequestOnce(f *testing.F) {
	const seed = `{"jsonrpc":"2.0","method":"notifications/progress","params":{"progressToken":1,"progress":2}}
{"jsonrpc":"2.0","id":"a","method":"ping"}
{"jsonrpc":"2.0","id":1,"result":{}}
{"jsonrpc":"2.0","id":1,"error":{"code":1,"message":"no"}}`
	f.Add([]byte(seed))
	f.Fuzz(func(t *testing.T, data []byte) {
		c := &conn{stdout: io.NopCloser(bytes.NewReader(data)), log: io.Discard, outbox: make(chan []byte, maxQueued)}
		answers := 0
		c.probe("ping", nil, func() { answers++ })
		if err := c.read(1 << 10); err == nil || answers > 1 {
			t.Errorf("got %d answers and %v, want at most one and an error", answers, err)
		}
		if string(data) == seed && (answers != 1 || len(c.outbox) != 2) {
			t.Errorf("got %d answers and sent %d messages, want a ping and its answer in each direction", answers, len(c.outbox))
		}
		for len(c.outbox) > 0 {
			if sent := <-c.outbox; !json.Valid(sent) {
				t.Errorf("the server gets %q", sent)
			}
		}
	})
}
