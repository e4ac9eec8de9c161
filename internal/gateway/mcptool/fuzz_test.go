package mcptool

import (
	"encoding/json"
	"testing"
)

func FuzzServed_listsOrRefusesATool(f *testing.F) {
	arg := []byte(`{"n":null}`)
	f.Add([]byte(`{"name":"a b","inputSchema":{"type":"object","properties":{"n":{"$ref":"#/$defs/n"}},"$defs":{"n":{"type":"integer"}}}}`), arg)
	f.Add([]byte(`{"name":"a","inputSchema":{"properties":{"n":null}}}`), arg)
	f.Add([]byte(`{"name":"a","inputSchema":{"$ref":"#"}}`), arg)
	f.Add([]byte(`{"name":"a","inputSchema":{"properties":{"n":{"$ref":"#/$defs/n"}},"$defs":{"n":{"anyOf":[{"$ref":"#/$defs/n"}]}}}}`), arg)
	f.Fuzz(func(t *testing.T, data, arg []byte) {
		tools, errs := Tool{From: "pool"}.Served([]json.RawMessage{data})
		if len(tools)+len(errs) != 1 {
			t.Fatalf("got %v and %v, want a tool or an error", tools, errs)
		}
		for _, tool := range tools {
			if json.Valid(arg) {
				tool.input.accept(arg)
			}
			if _, err := json.Marshal(tool.Listed); err != nil {
				t.Error(err)
			}
		}
	})
}
