package mcpworker

import (
	"bytes"
	"encoding/json"
	"io"
	"testing"
)

func FuzzConn_answersARequestOnce(f *testing.F) {
	f.Add([]byte(`{"jsonrpc":"2.0","method":"notifications/progress","params":{"progressToken":1,"progress":2}}
{"jsonrpc":"2.0","id":"a","method":"ping"}
{"jsonrpc":"2.0","id":1,"result":{}}
{"jsonrpc":"2.0","id":1,"error":{"code":1,"message":"no"}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		c := &conn{stdout: io.NopCloser(bytes.NewReader(data)), log: io.Discard, outbox: make(chan []byte, maxQueued)}
		answers := 0
		c.probe("ping", nil, func() { answers++ })
		if err := c.read(1 << 10); err == nil || answers > 1 {
			t.Errorf("got %d answers and %v, want at most one and an error", answers, err)
		}
		for len(c.outbox) > 0 {
			if sent := <-c.outbox; !json.Valid(sent) {
				t.Errorf("the server gets %q", sent)
			}
		}
	})
}
