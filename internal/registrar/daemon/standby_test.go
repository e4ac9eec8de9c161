package daemon

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/link/hedge"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestStandbyBus_pausesOnlyWhatOtherRegistrarsAnswerToo(t *testing.T) {
	t.Parallel()
	b := newStandbyBus(dial(t, startParts(t, Config{Gossip: anyPort}).broker.URL()))
	queues := map[string]string{"own": "", "any": "registrars", "any" + hedge.ToAll: "", "ended": "registrars"}
	for subject, queue := range queues {
		unsubscribe, err := b.Subscribe(subject, queue, func(_, reply string, _ []byte) { _ = b.Publish(reply, "", nil) })
		if err != nil {
			t.Fatal(err)
		}
		if subject == "ended" {
			unsubscribe()
		}
	}
	for _, isOn := range []bool{false, true, true, false} {
		b.setStandby(isOn)
		for subject := range queues {
			want := subject == "own" || !isOn && subject != "ended"
			if _, err := b.Request(testkit.Soon(t), subject, nil); (err == nil) != want {
				t.Errorf("with standby %v, a request to %s ends with %v", isOn, subject, err)
			}
		}
	}
}
