package value

import (
	"bytes"

	"github.com/tandem-actors/tandem/internal/codec/tagged"
)

// IsPacked reports whether a pool takes a payload for the packed arguments of a Python function. See package tagged.
func IsPacked(payload []byte) bool {
	if bytes.HasPrefix(payload, []byte(mark+tagEmbedded)) {
		return tagged.HasMagicText(payload[min(len(payload), PayloadSize(0)):])
	}
	return tagged.HasMagic(payload)
}

// IsPacked reports whether a pool takes the payload of u for the packed arguments of a Python function.
func (u Undecoded) IsPacked() bool { return IsPacked(u.payload) }

// AsPlain returns a payload with the same value, for which [IsPacked] is false.
func AsPlain(payload []byte) []byte {
	switch {
	case !IsPacked(payload):
		return payload
	case tagged.HasMagic(payload):
		return appendBytes([]byte(mark), payload)
	}
	return appendBytes([]byte(mark+tagEmbedded), tagged.Escape(payload[PayloadSize(0):]))
}
