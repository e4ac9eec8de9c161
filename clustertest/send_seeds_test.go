package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// A letter is a message or a call of the simulation.
type letter struct {
	Sender, Number int // Numbers count from 1 for each sender.
	Takes          time.Duration
	Ends           bool // The entity ends after this turn.
}

const (
	deliverLetter = cluster.Func[letter, cluster.None]("deliver")
	forwardLetter = cluster.Func[letter, cluster.None]("forward") // Sends the letter on, to the actor "archive".
)

// A letterLog checks that the letters of each sender come at most once, and in order.
type letterLog struct {
	t     *testing.T
	mu    sync.Mutex
	last  map[int]int // By sender.
	count map[int]int
}

func newLetterLog(t *testing.T) *letterLog {
	return &letterLog{t: t, last: map[int]int{}, count: map[int]int{}}
}

func (g *letterLog) add(_ context.Context, l letter) (cluster.None, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if l.Number <= g.last[l.Sender] {
		g.t.Errorf("%+v has come after number %d", l, g.last[l.Sender])
	}
	g.last[l.Sender] = l.Number
	g.count[l.Sender]++
	return cluster.None{}, nil
}

func (g *letterLog) from(sender int) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.count[sender]
}

// serve makes an entity whose mailbox is often full.
func (g *letterLog) serve(_ context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
	deliver := func(ctx context.Context, l letter) (cluster.None, error) {
		defer pass(l.Takes)
		if l.Ends {
			cluster.EndAfterTurn(ctx)
		}
		return g.add(ctx, l)
	}
	forward := func(ctx context.Context, l letter) (cluster.None, error) {
		_, err := deliver(ctx, l)
		return cluster.None{}, errors.Join(err, deliverLetter.Send(ctx, own.Node().Named("archive"), l))
	}
	return (&cluster.Mailbox{Size: 1}).Serve(deliverLetter.Serve(deliver), forwardLetter.Serve(forward)), nil
}

// writeLetters mixes messages and calls to one entity. It returns how many should have run, and been forwarded.
func writeLetters(t *testing.T, n *cluster.Node, sender int, random *rand.Rand) (sent, forwarded int) {
	p := n.Entity("office", strconv.Itoa(sender/3))
	for number := 1; number <= 500; number++ {
		l := letter{sender, number, time.Duration(random.IntN(12)) * time.Millisecond, random.IntN(60) == 0}
		var err error
		switch dice := random.IntN(100); {
		case dice < 3:
			if _, err := deliverLetter.Call(t.Context(), p, l); err != nil { // The mailbox is full, or its node dead.
				continue
			}
			pass(time.Duration(random.IntN(700)) * time.Millisecond)
		case dice < 13:
			forwarded++
			err = forwardLetter.Send(t.Context(), p, l)
		default:
			err = deliverLetter.Send(t.Context(), p, l)
		}
		if err != nil {
			t.Errorf("send %+v: %v", l, err)
		}
		sent++
	}
	return sent, forwarded
}

// simulateLetters crosses messages with full mailboxes, drains, the ends of entities, and a faulty network. With odd seeds,
// hosts are also killed. Only then may messages be lost, and their senders must count them.
func simulateLetters(t *testing.T, seed uint64) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{Seed: seed + 1}, func(t *testing.T, c *clustertest.Cluster) {
		offices, archive := newLetterLog(t), newLetterLog(t)
		if _, err := c.Node("archive").Spawn(t.Context(), "archive", deliverLetter.Serve(archive.add)); err != nil {
			t.Fatal(err)
		}
		kinds := []cluster.Kind{{Name: "office", Idle: 300 * time.Millisecond, Allow: anyone, Serve: offices.serve}}
		host := c.Start(cluster.Config{Name: "host", Kinds: kinds})
		c.FaultAll(clustertest.Fault{Duplicate: 0.02, Delay: time.Millisecond, Jitter: 5 * time.Millisecond})
		kills := seed%2 == 1
		var wg sync.WaitGroup
		for sender := range 4 {
			n := c.Node(fmt.Sprint("sender-", sender))
			wg.Go(func() {
				sent, forwarded := writeLetters(t, n, sender, rand.New(rand.NewPCG(seed, uint64(sender))))
				ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
				defer stop()
				err := n.Drain(ctx)
				pass(time.Second)
				if got := offices.from(sender); got+failedMessages(err) < sent || ctx.Err() != nil {
					t.Errorf("%d of the %d letters of sender %d have come: %v", got, sent, sender, err)
				}
				if got := archive.from(sender); !kills && (err != nil || got != forwarded) {
					t.Errorf("%d of the %d letters of sender %d were forwarded: %v", got, forwarded, sender, err)
				}
			})
		}
		random := rand.New(rand.NewPCG(seed, 99))
		for i := range 4 {
			pass(time.Duration(random.IntN(3000)) * time.Millisecond)
			old := host
			host = c.Start(cluster.Config{Name: fmt.Sprint("host-", i), Kinds: kinds})
			if kills && i == 1 {
				c.Kill(old)
			} else {
				drainsSoon(t, old)
			}
		}
		wg.Wait()
		c.Heal()
	})
}

// failedMessages returns how many messages the error of a drain counts.
func failedMessages(err error) (count int) {
	if err == nil {
		return 0
	}
	if _, err := fmt.Sscanf(err.Error(), "%d messages failed", &count); err != nil {
		return 1
	}
	return count
}

func TestSend_keepsItsOrderInASimulation(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { simulateLetters(t, seed) })
	}
}

func TestLongSend_keepsItsOrderInASimulation(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20 * testkit.Long(t)) {
		t.Run(fmt.Sprint("seed ", 4+seed), func(t *testing.T) { simulateLetters(t, 4+seed) })
	}
}
