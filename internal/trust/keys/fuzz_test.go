package keys

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/tandem-actors/tandem/internal/base/usertext"
)

func FuzzKeyring_survivesItsText(f *testing.F) {
	f.Add(formatKeyring([][]byte{make([]byte, keySize), bytes.Repeat([]byte{1}, keySize)}))
	f.Add([]byte("\xff\xfe#\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		text := usertext.Decode(data)
		if _, err := ParseMachineKey(text); err != nil {
			return
		}
		want, _ := parseKeyring(text)
		if got, err := parseKeyring(string(formatKeyring(want))); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %x, %v; want %x", got, err, want)
		}
	})
}
