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
			if HasMagicText(Escape(text)) {
				t.Errorf("%s passes for a packed value after Escape", text)
			}
			if !bytes.Equal(text, before) {
				t.Errorf("%q has become %q", before, text)
			}
		}
	})
}
