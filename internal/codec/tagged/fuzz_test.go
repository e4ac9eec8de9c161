package tagged

import (
	"bytes"
	"encoding/json"
	"testing"
)

func FuzzShow_keepsJSONValid(f *testing.F) {
	f.Add([]byte(`{"a":{"$tuple":[1,{"$secret":"s"}]},"b":{"$dict":[[1,{"$timedelta":[1,2,3]}]]},"$exact":1}`))
	f.Add([]byte(Magic + "\x00\x00\x00\x12" + `[{"$bytes":0},[3]]` + "\x00abc"))
	f.Fuzz(func(t *testing.T, data []byte) {
		packed, _ := json.Marshal(data)
		for _, text := range [][]byte{data, packed} {
			before := bytes.Clone(text)
			Summary("", text)
			ShowArguments("", text)
			if got := NewView(func() bool { return true })(text); json.Valid(text) && !json.Valid(got) {
				t.Errorf("%s is shown as %s", text, got)
			}
			if got, err := Plain(text); err == nil && json.Valid(text) && !json.Valid(got) {
				t.Errorf("%s becomes %s", text, got)
			}
			if !bytes.Equal(text, before) {
				t.Errorf("%q has become %q", before, text)
			}
		}
	})
}

// Random bytes are no compressed data, so this test does the compression.
func FuzzPlain_keepsJSONValidWithAnyOwnForm(f *testing.F) {
	f.Add(`[1,{"b":2}]`, `{"patch":{"a":{"items":[["x"],{"b":[],"c":[3]}]}}}`)
	f.Add(`[1]`, `{"patch":{"a":{"items":"[x]"}}}`)
	f.Add(`{"$set":[[2],"a",{"b":1},1e400,{"$frozenset":[1,null]}]}`, `{"patch":null}`)
	f.Add(`1`, `{"plain":[1]}`)
	f.Fuzz(func(t *testing.T, value, own string) {
		for _, text := range []string{`{"a":` + value + `,` + noted(own) + `}`, packedText(`{"a":`+value+`}`, own)} {
			if got, err := Plain([]byte(text)); err == nil && json.Valid([]byte(text)) && !json.Valid(got) {
				t.Errorf("%s with %s becomes %s", value, own, got)
			}
		}
	})
}
