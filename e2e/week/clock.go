//go:build unix

package main

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

const post = cluster.Func[letter, cluster.None]("post")

// A letter is a message. Its box, fence and number identify it.
type letter struct {
	Box     string // "desk" or "inbox" if the singleton sends it.
	Fence   uint64
	Number  int
	Work    time.Duration
	IsWrong bool // Its handler fails.
}

func (m letter) send(ctx context.Context, to *cluster.Portal) error {
	err := post.Send(ctx, to, m)
	if err == nil {
		life{m.Box, m.Fence}.record("sent", m.Number)
	}
	return err
}

func read(ctx context.Context, m letter) (cluster.None, error) {
	if err := sleep(ctx, m.Work); err != nil {
		return cluster.None{}, err
	}
	life{m.Box, m.Fence}.record("handled", m.Number)
	if m.IsWrong {
		return cluster.None{}, errors.New("the letter has no stamp")
	}
	return cluster.None{}, nil
}

// A clock is the singleton. It publishes prices, which count up. It also sends letters to the desk, which is an actor of
// its own node, and to an entity.
type clock struct {
	node *cluster.Node
	desk *cluster.Portal
}

func (c clock) run(ctx context.Context) error {
	l := lifeOf(ctx, "clock")
	l.record("open", 0)
	defer l.record("close", 0)
	last, err := l.load(ctx)
	if err != nil {
		return err
	}
	price := 0
	if len(last) > 0 {
		price = last[0]
	}
	for beat := 0; ; beat++ {
		if beat%5 == 0 {
			if err := c.sendLetters(ctx, l, beat); err != nil {
				return err
			}
		}
		price++
		if err := l.save(ctx, price); err != nil {
			return err
		}
		if prices.Publish(ctx, c.node, "gold", price) == nil { // Otherwise nobody gets this price, and the next one follows.
			l.record("published", price)
		}
		if err := sleep(ctx, 200*time.Millisecond); err != nil {
			return err
		}
	}
}

// sendLetters sends work for most of a second, so that a stop usually finds some of it pending.
func (c clock) sendLetters(ctx context.Context, l life, first int) error {
	for number := first; number < first+4; number++ {
		err := letter{Box: "desk", Fence: l.fence, Number: number, Work: 200 * time.Millisecond}.send(ctx, c.desk)
		if err == nil && os.Getenv("WEEK_INBOX") != "" {
			err = letter{Box: "inbox", Fence: l.fence, Number: number, Work: 50 * time.Millisecond}.send(ctx, c.node.Entity("inbox", "news"))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
