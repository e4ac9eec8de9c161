package daemon

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
)

func TestRegistrar_refusesRequestsToTheUnnumberedQueue(t *testing.T) {
	t.Parallel()
	r, _ := start(t, Config{Name: "r1"})
	bus, err := transport.Dial(testkit.Soon(t), transport.DialConfig{URL: r.NATSURL})
	if err != nil {
		t.Fatal(err)
	}
	defer bus.Close()
	var data []byte
	testkit.Retry(t, func() (err error) {
		data, err = bus.Request(testkit.Soon(t), "tandem.default.api.queue", nil)
		return err
	})
	var a queue.Answer
	if err := queue.Unmarshal(data, &a); err != nil || a.Refusal != queue.NotAllowed || !strings.Contains(a.Why, release.Version) {
		t.Errorf("got %+v, %v", a, err)
	}
}

func TestAwaitQuiet_outlastsTheRestartOfAnOldServer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		old, returnsAt := errors.New("an old server runs"), time.Now().Add(3*time.Second)
		hasReturned := false
		look := func(context.Context) error {
			if hasReturned || time.Now().Before(returnsAt) {
				return nil
			}
			hasReturned = true
			return old
		}
		if err := awaitQuiet(t.Context(), slog.New(slog.DiscardHandler), old, look); err != nil || !hasReturned {
			t.Errorf("the wait ends with %v; the old server was seen again: %t", err, hasReturned)
		}
	})
}
