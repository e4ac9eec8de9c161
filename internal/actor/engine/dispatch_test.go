package engine

import (
	"testing"

	actorcontext "github.com/tandem-actors/tandem/context"
)

// Handlers and callers keep the payloads of the other kinds, so the port must not reuse their memory.
func TestReceiver_copiesOnlyParts(t *testing.T) {
	t.Parallel()
	for kind := range actorcontext.Kind(32) {
		frame := appendMessage(nil, &actorcontext.Message{Kind: actorcontext.Part, Payload: make([]byte, 200)})
		frame[0] = byte(kind)
		if got := new(receiver).Copies(frame); got != (kind == actorcontext.Part) {
			t.Errorf("Copies is %t for kind %d", got, kind)
		}
	}
}

// appendMessage appends the whole frame of msg to b.
func appendMessage(b []byte, msg *actorcontext.Message) []byte {
	return append(actorcontext.AppendHead(b, msg), msg.Payload...)
}
