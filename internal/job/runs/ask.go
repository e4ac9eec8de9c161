package runs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/hedge"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/link/oversize"
)

// A Topic is a kind of question that any registrar can answer.
type Topic struct {
	Name    string
	Slow    time.Duration // After this time, a node asks the other registrars, too.
	Timeout time.Duration
}

// reconnectWait is how long a question waits for a node that has no connection.
const reconnectWait = 2 * time.Second

// Subject returns where registrars get the questions about t.
func (t Topic) Subject(realm string) string {
	return namespace.Of(cmp.Or(realm, identity.DefaultRealm)) + "api." + t.Name
}

// Ask sends a question to any registrar over the bus of q, and decodes the reply into answer. It retries for a moment,
// because the node may be reconnecting. If no registrar answers in time, the error matches [cluster.ErrUnreachable].
func (t Topic) Ask(ctx context.Context, q *queue.Client, question, answer any) error {
	limited, stop := lag.WithTimeout(ctx, t.Timeout)
	defer stop()
	var giveUp time.Time
	for {
		// Ask one registrar, and all of them if it takes longer than t.Slow.
		data, err := hedge.Ask(limited, q.Bus, t.Subject(q.Realm), queue.Marshal(question), t.Slow)
		if err == nil {
			return queue.Unmarshal(data, answer)
		}
		if oversize.Is(err) {
			return fmt.Errorf("ask a registrar about %s: %w", t.Name, err)
		}
		text := fmt.Sprintf("no registrar answers a question about %s: %v", t.Name, err)
		// The time for retries counts from the first failure.
		giveUp = cmp.Or(giveUp, time.Now().Add(reconnectWait))
		// If no registrar listens, waiting for a connection does not help.
		isHopeless := errors.Is(err, cluster.ErrUnreachable) || errors.Is(err, cluster.ErrClosed)
		if isHopeless || time.Now().After(giveUp) || sleep.For(limited, findPause) != nil {
			return cmp.Or[error](context.Cause(ctx), &refusalError{text, cluster.ErrUnreachable})
		}
	}
}

// Serve answers the questions about t until stop is called, at most limit at a time. A node resends its question while
// it waits, so identical messages share one call of answer. If that returns nil, no reply is sent.
func (t Topic) Serve(bus journal.Bus, realm string, limit int, answer func(context.Context, []byte) []byte) (stop func(), err error) {
	serving, cancel := context.WithCancel(context.Background())
	var answers singleflight.Group
	unsubscribe, err := hedge.Serve(bus, t.Subject(realm), limit, func(data []byte) []byte {
		ctx, stop := context.WithTimeout(serving, t.Timeout)
		defer stop()
		shared, _, _ := answers.Do(string(data), func() (any, error) { return answer(ctx, data), nil })
		encoded, _ := shared.([]byte)
		return encoded
	})
	if err != nil {
		cancel()
		return nil, err
	}
	return func() {
		cancel()
		unsubscribe()
	}, nil
}
