package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/tandem-actors/tandem/cluster"
)

type Payment struct {
	ID     string // A payment that is repeated counts once.
	Amount int
	To     *cluster.Portal
}

const Deposit, Transfer = cluster.Func[Payment, int]("deposit"), cluster.Func[Payment, int]("transfer")

var Account = cluster.Kind{Name: "account", Serve: func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
	balance, booked := 100, map[string]bool{}
	book := func(id string, amount int) int {
		if !booked[id] {
			balance, booked[id] = balance+amount, true
		}
		return balance
	}
	return new(cluster.Mailbox).Serve(
		Deposit.Serve(func(_ context.Context, p Payment) (int, error) { return book(p.ID, p.Amount), nil }),
		Transfer.Serve(func(ctx context.Context, p Payment) (int, error) {
			if !booked[p.ID] && p.Amount > balance {
				return 0, errors.New("not enough money")
			}
			// A cancel must not come between the deposit and the withdrawal.
			if _, err := Deposit.Call(context.WithoutCancel(ctx), p.To, p); err != nil {
				return 0, err
			}
			return book(p.ID, -p.Amount), nil
		})), nil
}}

// An account needs no locks, because its endpoints take turns. After a lost link, the deposit may be booked without the
// withdrawal. Repeat the transfer with the same id then, and each account books it once.
func ExampleMailbox() {
	node, err := cluster.Start(context.Background(), cluster.Config{Name: "bank"})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	err = node.Nursery(context.Background(), func(ctx context.Context, nursery *cluster.Nursery) error {
		defer nursery.Cancel(nil)
		ann, err := nursery.Start(ctx, "ann", Account, cluster.Place{})
		if err != nil {
			return err
		}
		bob, err := nursery.Start(ctx, "bob", Account, cluster.Place{})
		if err != nil {
			return err
		}
		fmt.Println(Transfer.Call(ctx, ann, Payment{ID: "rent", Amount: 30, To: bob}))
		fmt.Println(Transfer.Call(ctx, ann, Payment{ID: "rent", Amount: 30, To: bob}))
		fmt.Println(Deposit.Call(ctx, bob, Payment{ID: "gift", Amount: 5}))
		_, err = Transfer.Call(ctx, ann, Payment{ID: "loop", Amount: 1, To: ann})
		fmt.Println(err)
		return nil
	})
	fmt.Println(err)
	// Output:
	// 70 <nil>
	// 70 <nil>
	// 135 <nil>
	// ann@bank via ann@bank: misuse: deadlock: the call would wait for itself: "transfer" of ann@bank -> "deposit" of ann@bank
	// <nil>
}

const (
	Publish = cluster.Func[string, int]("publish") // It returns the number of subscribers.
	Follow  = cluster.Task[cluster.None, cluster.None, cluster.None, string, cluster.None]("follow")
)

func newFeed() []cluster.Endpoint {
	var mailbox cluster.Mailbox
	queues := map[chan string]bool{}
	publish := func(_ context.Context, news string) (int, error) {
		for queue := range queues {
			select {
			case queue <- news:
			default: // A slow subscriber must not hold up the others.
				delete(queues, queue)
				close(queue)
			}
		}
		return len(queues), nil
	}
	follow := func(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, string], none cluster.None) (cluster.None, error) {
		queue := make(chan string, 1000)
		queues[queue] = true
		err := c.Started(ctx, none) // The turn ends here.
		for err == nil {
			select {
			case news, ok := <-queue:
				if !ok {
					return none, errors.New("the subscriber is too slow")
				}
				err = c.Send(ctx, news)
			case <-ctx.Done():
				err = context.Cause(ctx)
			}
		}
		leave := func(context.Context) error { delete(queues, queue); return nil }
		return none, errors.Join(err, mailbox.Do(context.WithoutCancel(ctx), leave))
	}
	return mailbox.Serve(Publish.Serve(publish), Follow.Serve(follow))
}

// A feed sends each message to all of its subscribers.
func ExampleMailbox_feed() {
	node, err := cluster.Start(context.Background(), cluster.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	err = node.Nursery(context.Background(), func(ctx context.Context, nursery *cluster.Nursery) error {
		defer nursery.Cancel(nil)
		feed, err := nursery.Spawn(ctx, "feed", newFeed()...)
		if err != nil {
			return err
		}
		heard := make(chan string, 3)
		for range 3 {
			if err := subscribeTo(ctx, nursery, feed, func(news string) { heard <- news }); err != nil {
				return err
			}
		}
		fmt.Println(Publish.Call(ctx, feed, "hello"))
		fmt.Println(<-heard, <-heard, <-heard)
		return nil
	})
	fmt.Println(err)
	// Output:
	// 3 <nil>
	// hello hello hello
	// <nil>
}

// subscribeTo returns when the feed has a new subscriber, which calls hear with each message.
func subscribeTo(ctx context.Context, nursery *cluster.Nursery, feed *cluster.Portal, hear func(string)) error {
	_, err := cluster.Begin(ctx, nursery, func(ctx context.Context, started func(cluster.None)) error {
		_, err := Follow.Open(ctx, feed, cluster.None{}, func(ctx context.Context, c *cluster.Parent[cluster.None, string, cluster.None], none cluster.None) error {
			started(none)
			for news, err := range c.All(ctx) {
				if err != nil {
					return err
				}
				hear(news)
			}
			return nil
		})
		return err
	})
	return err
}

const Quote = cluster.Func[string, int]("quote")

// firstQuote returns the first price that one of the shops names. The other calls are canceled, and end in background.
func firstQuote(ctx context.Context, background *cluster.Nursery, shops []*cluster.Portal, item string) (int, error) {
	race, stop := context.WithCancelCause(ctx)
	defer stop(errors.New("another shop was faster"))
	prices, failures := make(chan int, len(shops)), make(chan error, len(shops))
	for _, shop := range shops {
		background.Go(func(context.Context) error {
			if price, err := Quote.Call(race, shop, item); err != nil {
				failures <- err
			} else {
				prices <- price
			}
			return nil
		})
	}
	failed := errors.New("no shop has named a price")
	for range shops {
		select {
		case price := <-prices:
			return price, nil
		case err := <-failures:
			failed = errors.Join(failed, err)
		}
	}
	return 0, failed
}

// The first result wins, and its caller does not wait for the losers to end. A canceled Call returns only when its
// endpoint has ended, which takes seconds if that node is frozen. So the calls run in a nursery that outlives the race.
func ExampleNursery_firstResult() {
	node, err := cluster.Start(context.Background(), cluster.Config{Name: "mall"})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	isAsked, lost := make(chan bool), make(chan error, 1)
	slow := func(ctx context.Context, _ string) (int, error) {
		close(isAsked)
		<-ctx.Done()
		lost <- context.Cause(ctx)
		return 0, ctx.Err()
	}
	fast := func(context.Context, string) (int, error) { <-isAsked; return 42, nil }
	err = node.Nursery(context.Background(), func(ctx context.Context, background *cluster.Nursery) error {
		for _, quote := range []func(context.Context, string) (int, error){slow, fast} {
			if _, err := node.Spawn(ctx, "shop", Quote.Serve(quote)); err != nil {
				return err
			}
		}
		shops, err := node.FindAll(ctx, "shop")
		if err == nil {
			fmt.Println(firstQuote(ctx, background, shops, "tea"))
		}
		return err
	})
	fmt.Println(<-lost, err)
	// Output:
	// 42 <nil>
	// canceled by mall: another shop was faster <nil>
}

func ExamplePortal_Wait() {
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{Name: "home"})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	lamp, err := node.Spawn(ctx, "lamp")
	if err != nil {
		log.Fatal(err)
	}
	if err := lamp.Cancel(ctx, errors.New("bedtime")); err != nil {
		log.Fatal(err)
	}
	if c, ok := errors.AsType[*cluster.Canceled](lamp.Wait(ctx)); ok {
		fmt.Println(c.Canceller, c.Reason())
	}
	// Output: home bedtime
}
