package mcpserver

import (
	"encoding/json"
	"testing"
)

func FuzzBody_keepsItsMessages(f *testing.F) {
	const one = `{"id":1,"method":"tools/call","params":{"name":"a","_meta":{"tandem/kill":true}}}`
	f.Add([]byte(one))
	f.Add([]byte(`[` + one + `,null,{"method":"ping"}]`))
	f.Fuzz(func(t *testing.T, data []byte) {
		b, err := ParseBody(data)
		if err != nil {
			return
		}
		if again, err := ParseBody(b.numbered()); err != nil || len(again.messages) != len(b.messages) {
			t.Errorf("got %d messages, %v; want %d", len(again.messages), err, len(b.messages))
		}
	})
}

func FuzzContent_canBePassedOn(f *testing.F) {
	f.Add([]byte(`{"content":[{"type":"text","text":"a"},{"type":"image","data":"AA=="}],"structuredContent":{"a":1}}`))
	f.Add([]byte(`{"content":[null]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		result, _, err := parseContent(data)
		if err != nil {
			return
		}
		if _, err := json.Marshal(result); err != nil {
			t.Error(err)
		}
	})
}
