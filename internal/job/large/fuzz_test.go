package large

import (
	"bytes"
	"testing"

	"github.com/tandem-actors/tandem/internal/codec/value"
)

func FuzzValue_takesNoMoreThanItsSize(f *testing.F) {
	f.Add(uint16(5), []byte("abc"), []byte("def"))
	f.Add(uint16(3), []byte("abc"), []byte("def"))
	f.Fuzz(func(t *testing.T, last uint16, first, second []byte) {
		v := New(int(last) + 1)
		defer v.releaseBuffer()
		defer v.Close()
		var sent []byte
		for _, payload := range [][]byte{first, second} {
			piece, _ := value.DecodeRaw(payload)
			sent = append(sent, piece...)
			if v.add(payload) {
				break
			}
		}
		if got := v.buf[:v.written]; len(got) > v.Size() || v.err == nil && !bytes.Equal(got, sent) {
			t.Errorf("a value of %d bytes has %q, after %q was sent", v.Size(), got, sent)
		}
	})
}
