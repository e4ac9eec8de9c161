package value

import (
	"bytes"
	"testing"

	"github.com/tandem-actors/tandem/internal/codec/tagged"
)

func TestPlainArgumentKeepsItsValue(t *testing.T) {
	t.Parallel()
	data := []byte(tagged.Magic + "rest")
	text := Base64(data).Encode()
	for _, payload := range [][]byte{EncodeRaw(data), text} {
		plain := AsPlain(payload)
		if !IsPacked(payload) || IsPacked(plain) {
			t.Errorf("a pool cannot tell %q from %q", plain, payload)
		}
		if got, err := DecodeRaw(plain); err != nil || !bytes.Equal(got, data) {
			t.Errorf("%q arrives as %q, %v", plain, got, err)
		}
	}
}
