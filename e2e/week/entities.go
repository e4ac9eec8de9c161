//go:build unix

package main

import (
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// shortIdle lets entities become idle many times in a week that lasts for minutes.
const shortIdle = 3 * time.Second

const (
	add    = cluster.Func[item, receipt]("add")
	remind = cluster.Func[int, cluster.None]("remind")
	arm    = cluster.Func[cluster.None, cluster.None]("arm")
	prices = cluster.Topic[int]("prices")
)

// An item is a write. If it names a process, an entity elsewhere ends instead of taking it.
type item struct {
	Number  int
	Process string
}

// A receipt confirms a write.
type receipt struct{ Fence uint64 }

var (
	errElsewhere = errors.New("the entity runs in another process")
	errFull      = errors.New("the store has no room for drafts")
)

var kinds = []cluster.Kind{
	{Name: "account", Allow: cluster.AllowAll, Serve: serveAccount},
	{Name: "cart", Allow: cluster.AllowAll, Serve: serveCart, Idle: shortIdle},
	{Name: "wishlist", Allow: cluster.AllowAll, Serve: serveWishlist},
	{Name: "draft", Allow: cluster.AllowAll, Serve: serveDraft},
	{Name: "alarm", Allow: cluster.AllowAll, Serve: serveAlarm, Idle: shortIdle},
	{Name: "inbox", Allow: cluster.AllowAll, Serve: serveInbox},
	{Name: "report", Allow: cluster.AllowAll, Serve: serveReport},
}

// begin records the begin of an entity, and later its end.
func (l life) begin(ctx context.Context) {
	l.record("open", 0)
	context.AfterFunc(ctx, func() { l.record("close", 0) })
}

// endpoints returns those of an entity that takes writes and reminders.
func (l life) endpoints(write func(context.Context, int) error) []cluster.Endpoint {
	return new(cluster.Mailbox).Serve(
		add.Serve(func(ctx context.Context, it item) (receipt, error) {
			if it.Process != "" && it.Process != process {
				cluster.EndAfterTurn(ctx)
				return receipt{}, errElsewhere
			}
			return receipt{l.fence}, write(ctx, it.Number)
		}),
		remind.Serve(func(_ context.Context, number int) (cluster.None, error) {
			l.record("reminded", number)
			return cluster.None{}, nil
		}),
	)
}

// An account saves before it answers.
func serveAccount(ctx context.Context, _ *cluster.Nursery) ([]cluster.Endpoint, error) {
	l := lifeOf(ctx, "account:"+cluster.Key(ctx))
	numbers, err := l.load(ctx)
	if err != nil {
		return nil, err
	}
	l.begin(ctx)
	return l.endpoints(func(ctx context.Context, number int) error {
		numbers = append(numbers, number)
		err := l.save(context.WithoutCancel(ctx), numbers...)
		if err != nil {
			cluster.EndAfterTurn(ctx) // Its state is no longer that of the store.
		}
		return err
	}), nil
}

// A cart saves when it ends.
func serveCart(ctx context.Context, _ *cluster.Nursery) ([]cluster.Endpoint, error) {
	l := lifeOf(ctx, "cart:"+cluster.Key(ctx))
	return l.saveAtEnd(ctx, l.save)
}

// A wishlist is a cart that does not become idle within a slow stop.
func serveWishlist(ctx context.Context, _ *cluster.Nursery) ([]cluster.Endpoint, error) {
	l := lifeOf(ctx, "wishlist:"+cluster.Key(ctx))
	return l.saveAtEnd(ctx, l.save)
}

// A draft is a cart that cannot save.
func serveDraft(ctx context.Context, _ *cluster.Nursery) ([]cluster.Endpoint, error) {
	return lifeOf(ctx, "draft:"+cluster.Key(ctx)).saveAtEnd(ctx, func(context.Context, ...int) error { return errFull })
}

func (l life) saveAtEnd(ctx context.Context, save func(context.Context, ...int) error) ([]cluster.Endpoint, error) {
	numbers, err := l.load(ctx)
	if err != nil {
		return nil, err
	}
	err = cluster.OnEnd(ctx, func(ctx context.Context, _ error) error {
		if err := save(ctx, numbers...); err != nil {
			l.record("unsaved", 0)
			return err
		}
		l.record("saved", 0)
		return nil
	})
	if err != nil {
		return nil, err
	}
	l.begin(ctx)
	return l.endpoints(func(_ context.Context, number int) error {
		numbers = append(numbers, number)
		return nil
	}), nil
}

// An alarm follows the prices. Its calls are too few to keep it alive.
func serveAlarm(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
	l := lifeOf(ctx, "alarm:"+cluster.Key(ctx))
	var box cluster.Mailbox
	values, done := prices.Subscribe(ctx, own.Node(), "gold"), cluster.KeepAlive(ctx)
	l.begin(ctx)
	own.Go(func(ctx context.Context) error {
		defer done()
		for price, err := range values {
			if gap, ok := errors.AsType[*cluster.Lagged](err); ok {
				l.record("lagged", int(gap.Missed))
				continue
			}
			if err == nil {
				err = box.Do(ctx, func(context.Context) error { l.record("heard", price); return nil })
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	return box.Serve(arm.Serve(func(context.Context, cluster.None) (cluster.None, error) { return cluster.None{}, nil })), nil
}

// An inbox takes letters.
func serveInbox(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
	return new(cluster.Mailbox).Serve(post.Serve(read)), nil
}
