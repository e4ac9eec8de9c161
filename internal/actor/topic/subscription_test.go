package topic

import (
	"context"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/fault"
)

func TestSubscription_endsAtOnceAndLeavesTheOthersAlone(t *testing.T) {
	inWorld(t, func(w world) {
		a := w.node("a")
		ctx, cancel := context.WithCancel(w.Context())
		defer cancel()
		expect := a.read()
		broken, canceled := a.subscribe(w.Context()), a.subscribe(ctx)
		a.publish("1", "2")
		expect(time.Second, "1 2")

		var got string
		w.must(broken.Each(func(data []byte, _ error) bool {
			got += string(data)
			return false
		}))
		w.wantError(canceled.Each(func(data []byte, _ error) bool {
			got += string(data)
			cancel()
			return true
		}), context.Canceled)
		if got != "11" {
			w.Errorf("two loops that end at the first value got %q", got)
		}
		a.publish("3")
		expect(time.Second, "3")
		w.wantError(broken.Each(func([]byte, error) bool { return false }), fault.ErrMisuse)
	})
}

func TestSubscription_beyondTheLimitIsRefusedUntilOneEnds(t *testing.T) {
	inWorld(t, func(w world) {
		a := w.node("a")
		a.hub().subscriptions = maxSubscriptions - 1
		last := a.subscribe(w.Context())
		_, err := a.hub().Subscribe(w.Context(), news, sports, nil)
		w.wantError(err, fault.ErrBusy)
		last.close()
		a.subscribe(w.Context())
	})
}
