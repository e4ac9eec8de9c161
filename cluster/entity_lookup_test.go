package cluster_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
)

func TestCancel_asksTheVotersOnceForAMissingEntity(t *testing.T) {
	overNATS(t, func(w *world) {
		const name = "entity:lamp:a"
		voter := must.Get(transport.Dial(w.ctx(), transport.DialConfig{URL: w.url, Name: "voter"}))
		defer func() { _ = voter.Close() }()
		var asked atomic.Int64
		defer must.Get(voter.Subscribe("tandem.default.api.holder", "", func(_, reply string, _ []byte) {
			asked.Add(1)
			_ = voter.Publish(reply, "", []byte{0xa0}) // An empty map: the name is free.
		}))()
		if err := voter.Flush(w.ctx()); err != nil {
			w.Fatal(err)
		}
		n := w.node("a")
		for way, cancel := range map[string]func() error{
			"CancelAll":  func() error { _, err := n.CancelAll(w.ctx(), name, nil); return err },
			"FindHolder": func() error { _, err := n.Internal(door.Key{}).FindHolder(w.ctx(), name); return err },
			"Cancel":     func() error { return n.Entity("lamp", "a").Cancel(w.ctx(), nil) },
		} {
			testkit.WithSlack(w, func(slack time.Duration) error { // The voter has only a few seconds.
				err := cancel()
				if times := asked.Swap(0); times != 1 || !errors.Is(err, cluster.ErrNotFound) {
					time.Sleep(slack) // A late question must not count for the next try.
					asked.Store(0)
					return fmt.Errorf("%s has asked %d times: %w", way, times, err)
				}
				return nil
			})
		}
	})
}
