package locate

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/transport"
)

// A broker is silent, then the node has no connection, and then it has another one.
func TestAsk_outlastsChangeOfBroker(t *testing.T) {
	for _, c := range []struct {
		silent, reconnected time.Duration
		want                error
	}{
		{6 * time.Second, 7 * time.Second, nil},
		{0, time.Minute, fault.ErrUnreachable},
		{time.Minute, time.Minute, fault.ErrUnreachable},
	} {
		synctest.Test(t, func(t *testing.T) {
			const linkTimeout = 3 * time.Second
			begun := time.Now()
			_, err := ask(t.Context(), linkTimeout, func(ctx context.Context) (found journal.Located, err error) {
				if err = sleep.For(ctx, c.silent-time.Since(begun)); err == nil && time.Since(begun) < c.reconnected {
					err = transport.ErrDisconnected
				}
				return found, err
			})
			if !errors.Is(err, c.want) || time.Since(begun) > 3*linkTimeout {
				t.Errorf("%+v: %v after %v", c, err, time.Since(begun))
			}
		})
	}
}

func TestSettle_keepsItsDoubtWhenTheTimeIsUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithTimeout(t.Context(), 3*time.Second)
		defer stop()
		_, err := settle(ctx, "abcdef12", time.Now().Add(time.Minute), func(ctx context.Context, _ string) (journal.Located, error) {
			return journal.Located{Doubt: "it has just started"}, sleep.For(ctx, 2*time.Second)
		})
		if !errors.Is(err, fault.ErrUnreachable) {
			t.Errorf("got %v", err)
		}
	})
}

func TestUnknownID_doesNotCountHyphensAsDigits(t *testing.T) {
	t.Parallel()
	const whole = "01a282e3-bd79-7b98-bcf9-ad2efe003c82"
	for id, want := range map[string]string{whole: "the id ", whole[1:]: "an id that ends with "} {
		if got := unknownID(id).Error(); got != "nothing that runs has "+want+id {
			t.Errorf("got %q, want a text with %q", got, want)
		}
	}
}
