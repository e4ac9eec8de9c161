package queue_test

import (
	"bytes"
	"context"
	"testing"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
	"github.com/tandem-actors/tandem/transport"
)

// An answeringBus keeps the last request, and gives a fixed answer.
type answeringBus struct {
	transport.Bus
	subject         string
	request, answer []byte
}

func (b *answeringBus) Request(_ context.Context, subject string, data []byte) ([]byte, error) {
	b.subject, b.request = subject, data
	return b.answer, nil
}

func TestDeclaration_isTheMessageThatTheDispatcherReads(t *testing.T) {
	t.Parallel()
	d, receipt := &goworker.Declaration{Owner: "alice"}, &goworker.Receipt{Invalid: map[string]string{"mail": "typo"}}
	var answer queue.Answer
	answer.Receipt = receipt
	bus := &answeringBus{answer: queue.Marshal(answer)}
	if want := queue.Marshal(map[int]any{42: receipt}); !bytes.Equal(bus.answer, want) {
		t.Errorf("the answer is %x, want %x", bus.answer, want)
	}
	if got, err := d.Send(t.Context(), bus, ""); err != nil || got.Invalid["mail"] != "typo" {
		t.Errorf("the program gets %+v, %v", got, err)
	}
	if bus.subject != queue.Subject("", d.Node.UUID) || !bytes.HasSuffix(bus.request, queue.Marshal(map[int]any{42: d})[1:]) {
		t.Errorf("the program sends %x to %s, want the declaration under the key 42", bus.request, bus.subject)
	}
	request, sent, err := queue.DecodeRequest(bus.request)
	if got, ok := request.(queue.DeclareActors); !ok || got.Declaration.Owner != "alice" || sent.IsZero() {
		t.Errorf("the dispatcher gets %+v from %v, %v", request, sent, err)
	}
	bus.answer = queue.Marshal(queue.Answer{Refusal: queue.Invalid, Why: "no"})
	if _, err := d.Send(t.Context(), bus, ""); err == nil || err.Error() != "no" {
		t.Errorf("a refusal arrives as %v", err)
	}
}
