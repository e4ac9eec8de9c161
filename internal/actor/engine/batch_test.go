package engine

import (
	"bytes"
	"testing"
)

func FuzzBatch(f *testing.F) {
	f.Add(AppendItem(nil, []byte("note")), uint8(2))
	f.Add(bytes.Repeat([]byte{0xff}, 11), uint8(0))
	f.Add([]byte{5}, uint8(2))
	f.Fuzz(func(t *testing.T, data []byte, count uint8) {
		if item, rest, ok := CutItem(data); ok && len(item)+len(rest) >= len(data) {
			t.Errorf("cut %q into %q and %q", data, item, rest)
		}
		if item, rest, _ := CutItem(AppendItem(nil, data)); !bytes.Equal(item, data) || len(rest) > 0 {
			t.Errorf("%q came back as %q and %q", data, item, rest)
		}
		if p := decodeProgress(data, int(count)); p != nil && (p.Done > int(count) || p.HasFailed && p.Done == int(count)) {
			t.Errorf("got %+v for %d messages", p, count)
		}
	})
}
