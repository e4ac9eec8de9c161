package transport_test

import (
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tandem-actors/tandem/internal/link/fitness"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
	"github.com/tandem-actors/tandem/transport/internal/bustest"
)

const moveRealm fitness.Realm = "moves"

// A judgedBroker is cut off from all others, and its server has trouble until works is set.
type judgedBroker struct {
	*broker.Broker
	bus                         *transport.NATS
	works, isAsked, hasEvidence atomic.Bool
}

func startJudgedBroker(t *testing.T) *judgedBroker {
	t.Helper()
	b := &judgedBroker{Broker: bustest.StartBroker(t, broker.Config{})}
	b.bus = bustest.Dial(t, b.URL())
	t.Cleanup(func() { b.bus.Close() })
	_, err := b.bus.Subscribe(moveRealm.Questions(b.ID()), "", func(_, reply string, question []byte) {
		answer := fitness.HasTrouble
		if b.works.Load() {
			answer = fitness.Works
		}
		b.isAsked.Store(true)
		b.hasEvidence.Store(string(question) == fitness.OtherWorks)
		_ = b.bus.Publish(reply, "", []byte(answer))
	})
	if err != nil {
		t.Fatal(err)
	}
	bustest.Flush(t, b.bus)
	return b
}

// hasEcho reports whether the bus that answers on "echo" is connected to b.
func (b *judgedBroker) hasEcho(t *testing.T) bool {
	_, err := b.bus.Request(testkit.Soon(t), "echo", nil)
	return err == nil
}

// inTurn returns the URL of a load balancer that takes the brokers in turn.
func inTurn(t *testing.T, brokers ...*judgedBroker) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	t.Cleanup(func() { l.Close(); wg.Wait() })
	wg.Go(func() {
		for turn := 0; ; turn++ {
			near, err := l.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", brokers[turn%len(brokers)].Addr())
			if err != nil {
				t.Error(err)
				return
			}
			wg.Go(func() { io.Copy(far, near); far.Close() })
			wg.Go(func() { io.Copy(near, far); near.Close() })
		}
	})
	return "nats://" + l.Addr().String()
}

func TestNATS_leavesAFailingServerOnlyForOneThatWorks(t *testing.T) {
	t.Parallel()
	for name, hasOneAddress := range map[string]bool{"three addresses": false, "one address": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			all := []*judgedBroker{startJudgedBroker(t), startJudgedBroker(t), startJudgedBroker(t)}
			url := all[0].URL() + "," + all[1].URL() + "," + all[2].URL()
			if hasOneAddress {
				url = inTurn(t, all...)
			}
			bus, err := transport.Dial(fitness.WithPolicy(testkit.Soon(t), fitness.Policy{Moves: true, Realm: moveRealm}), transport.DialConfig{URL: url})
			if err != nil {
				t.Fatal(err)
			}
			defer bus.Close()
			var moves atomic.Int32
			bus.OnRestore(func() { moves.Add(1) })
			bustest.Echo(t, bus, "echo")
			for !all[0].hasEcho(t) {
				all = append(all[1:], all[0])
			}
			from, to := all[0], all[2]
			warnUntil := func(what string, holds func() bool) {
				testkit.Eventually(t, what, func() bool {
					for group := range fitness.Groups {
						bustest.Publish(t, from.bus, moveRealm.Warnings(group), "", from.ID())
					}
					return holds()
				})
			}
			warnUntil("it asks another server", all[1].isAsked.Load)
			to.works.Store(true)
			warnUntil("it tells the server that it has left", from.hasEvidence.Load)
			testkit.Eventually(t, "it is at the server that works", func() bool { return moves.Load() > 0 && to.hasEcho(t) })
			from.works.Store(true)
			testkit.Eventually(t, "it keeps no connection to a server that has recovered", func() bool { return from.Clients() == 1 })
			if n := moves.Load(); n != 1 {
				t.Errorf("it has moved %d times", n)
			}
		})
	}
}
