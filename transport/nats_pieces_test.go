package transport_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/transport/broker"
	"github.com/tandem-actors/tandem/transport/internal/bustest"
)

func TestRequest_travelsInPiecesUnlessItIsFromAPlainClient(t *testing.T) {
	t.Parallel()
	url := bustest.StartBroker(t, broker.Config{}).URL()
	client, server := bustest.Dial(t, url), bustest.Dial(t, url)
	defer client.Close()
	defer server.Close()
	bustest.Echo(t, server, "s")
	plain, err := nats.Connect(url)
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	bustest.Flush(t, server)
	data := make([]byte, 900_000)
	rand.Read(data)
	pieces := 0
	ctx := lag.Watch(t.Context(), func(time.Duration) { pieces++ })
	if got, err := client.Request(ctx, "s", data); err != nil || !bytes.HasSuffix(got, data) {
		t.Errorf("got %d bytes and %v, want the %d that were sent", len(got), err, len(data))
	}
	if pieces < 10 {
		t.Errorf("%d pieces, want five or more in each direction", pieces)
	}
	if got, err := plain.Request("s", data, time.Minute); err != nil || !bytes.HasSuffix(got.Data, data) {
		t.Errorf("a plain client gets no whole answer: %v", err)
	}
}

// ErrUnreachable would say that nobody has got the request.
func TestRequest_answerThatBreaksOffIsNotUnreachable(t *testing.T) {
	t.Parallel()
	url := bustest.StartBroker(t, broker.Config{}).URL()
	client, server := bustest.Dial(t, url), bustest.Dial(t, url)
	defer client.Close()
	defer server.Close()
	bustest.Echo(t, server, "s")
	bustest.Flush(t, server)
	ctx, stop := lag.WithTimeout(t.Context(), 3*time.Second)
	defer stop()
	_, err := client.Request(lag.Watch(ctx, func(time.Duration) { server.Close() }), "s", make([]byte, 100_000))
	if err == nil || errors.Is(err, fault.ErrUnreachable) {
		t.Errorf("Request() = %v, want an error that leaves the request in doubt", err)
	}
}

// A broker may allow only 30 subscriptions.
func TestRequest_keptAnswersNeedNoSubscriptions(t *testing.T) {
	t.Parallel()
	b := bustest.StartBroker(t, broker.Config{})
	bus := bustest.Dial(t, b.URL())
	defer bus.Close()
	keep := func(answers int) (subscriptions int) {
		for range answers {
			bustest.Publish(t, bus, "_INBOX.a~whole0", "", string(make([]byte, 2*lag.Small)))
		}
		bustest.Flush(t, bus)
		return b.Subscriptions()
	}
	if one, many := keep(1), keep(40); many > one {
		t.Errorf("%d subscriptions with many answers, want %d as with one", many, one)
	}
}
