package transport_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
	"github.com/tandem-actors/tandem/transport/internal/bustest"
)

// Every node may publish where others get answers. So a process that was asked once must not be
// able to guess where the next answer goes. Otherwise it could answer in place of a registrar.
func TestNATS_replySubjectsCannotBeGuessed(t *testing.T) {
	b := bustest.StartBroker(t, broker.Config{})
	spy := named(t, b.URL(), "spy")
	received := make(chan string, 100)
	if _, err := spy.Subscribe("_INBOX.>", "", func(subject, _ string, _ []byte) { received <- subject }); err != nil {
		t.Fatal(err)
	}
	bustest.Echo(t, spy, "echo")
	request := func(bus *transport.NATS) {
		if _, err := bus.Request(testkit.Soon(t), "echo", nil); err != nil {
			t.Error(err)
		}
	}
	survey := func(bus *transport.NATS) { bus.Holds(testkit.Soon(t), "echo") }
	for name, bus := range map[string]*transport.NATS{"with a queue": queued(t, b.URL(), 8), "without": named(t, b.URL(), "without")} {
		for op, ask := range map[string]func(*transport.NATS){"Request": request, "Holds": survey} {
			var inboxes []string
			for len(inboxes) < 3 {
				ask(bus)
				// A survey adds one of these suffixes to its reply subject.
				inbox := strings.TrimSuffix(strings.TrimSuffix(testkit.Receive(t, "an answer", received), ".c"), ".l")
				if !slices.Contains(inboxes, inbox) {
					inboxes = append(inboxes, inbox)
				}
			}
			if fresh := len(inboxes[2]) - common(inboxes[1], inboxes[2]); fresh < 20 {
				t.Errorf("%s, %s: only the last %d characters are new in %q", name, op, fresh, inboxes)
			}
			for quiet := false; !quiet; { // Discard the remaining answers to a survey.
				bustest.Flush(t, spy)
				quiet = len(received) == 0
				for len(received) > 0 {
					<-received
				}
			}
		}
	}
}

// common returns how many bytes a and b have in common at their beginnings.
func common(a, b string) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}
