package client

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"testing"
)

func FuzzStream_yieldsJSONOrAConnectionError(f *testing.F) {
	f.Add([]byte(`{"type":"heartbeat"}
{"type":"stdout","value":"text"}
{"type":"value","size":3}
abc{"type":"end","result":1,"run":{"state":"ok"}}
`))
	f.Add([]byte(`{"size":-1}` + "\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		s := &Stream{in: bufio.NewReader(bytes.NewReader(data))}
		for !s.hasEnd {
			frame, err := s.Next()
			if errors.As(err, new(*ConnectionError)) {
				return
			}
			if _, invalid := json.Marshal([]json.RawMessage{frame.Value, frame.Result}); err != nil || invalid != nil {
				t.Fatalf("got %+v, %v", frame, err)
			}
		}
	})
}
