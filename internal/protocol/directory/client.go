package directory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/hedge"
)

const (
	// listTimeout is how long a list is begun again after failures.
	listTimeout = 30 * time.Second
	// retryPause is the time between these tries.
	retryPause = 250 * time.Millisecond
	// answerTime is how long the first try of a request waits. It doubles with each further one.
	answerTime = time.Second
	// firstPageTimeout bounds the request that any registrar may answer.
	firstPageTimeout = 10 * time.Second
	// pageTries and pollTries say how often a request is sent before its registrar counts as gone.
	pageTries = 4
	pollTries = 2
	// maxAskedNodes is the most nodes that one request names.
	maxAskedNodes = 64
)

// A Client asks the registrars of a realm.
type Client struct {
	Bus   hedge.Bus
	Realm string
}

// List returns what f selects and is up or suspect, sorted by name.
func (c Client) List(ctx context.Context, f Filter) ([]Item, error) {
	items, _, err := c.awaitList(ctx, f)
	return items, err
}

// Watch yields the list, and then each change. Once it has a list, it outlasts outages. It returns nil if yield has
// returned false.
func (c Client) Watch(ctx context.Context, f Filter, yield func(Item) bool) error {
	v := newView(f)
	changes, at, err := c.awaitList(ctx, f)
	for err == nil {
		for _, item := range v.apply(changes) {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if !yield(item) {
				return nil
			}
		}
		changes, at, err = c.next(ctx, f, v, at)
	}
	return err
}

// next returns the changes after a position or, if its registrar cannot tell them, what brings v up to date.
func (c Client) next(ctx context.Context, f Filter, v *view, at position) ([]Item, position, error) {
	began := time.Now()
	a, err := c.ask(ctx, request{Kind: askChanges, Filter: f, At: at})
	if err == nil && len(a.Items) == 0 { // A registrar with too many watches does not wait.
		return nil, a.At, sleep.For(ctx, pollTime-time.Since(began))
	}
	for err != nil && !isFinal(err) {
		if err := sleep.For(ctx, retryPause); err != nil {
			return nil, at, err
		}
		a.Items, a.At, err = c.relist(ctx, f, v)
	}
	return a.Items, a.At, err
}

// isFinal reports whether err says that the bus will never work again.
func isFinal(err error) bool {
	return errors.Is(err, fault.ErrClosed) || errors.Is(err, fault.ErrDenied)
}

// awaitList tries to list until listTimeout has passed.
func (c Client) awaitList(ctx context.Context, f Filter) ([]Item, position, error) {
	const hint = "check the servers with tandem status"
	for deadline := time.Now().Add(listTimeout); ; {
		items, at, err := c.list(ctx, f)
		if err == nil || isFinal(err) {
			return items, at, err
		}
		switch cause := sleep.For(ctx, retryPause); {
		case errors.Is(ctx.Err(), context.Canceled):
			return nil, at, context.Cause(ctx)
		case cause != nil:
			return nil, at, fmt.Errorf("%w: no registrar has given the list (%s): %w; %s", fault.ErrUnreachable, err.Error(), cause, hint)
		case time.Now().After(deadline):
			// The timeout of a request must not look like that of ctx, so err is not wrapped.
			return nil, at, fmt.Errorf("%w: no registrar has given the list for %v (%s); %s", fault.ErrUnreachable, listTimeout, err.Error(), hint)
		}
	}
}

// list gets all pages from one registrar, and the position of its log before the first.
func (c Client) list(ctx context.Context, f Filter) ([]Item, position, error) {
	first, stop := context.WithTimeout(ctx, firstPageTimeout)
	defer stop()
	data, err := hedge.Ask(first, c.Bus, subject(c.Realm), encode(request{Kind: askFirstPage, Filter: f}), answerTime)
	if err != nil {
		return nil, position{}, err
	}
	a, err := decodeAnswer(data)
	items, at := a.Items, a.At
	for err == nil && a.HasMore {
		a, err = c.ask(ctx, request{Kind: askNextPage, Filter: f, At: at, After: items[len(items)-1]})
		items = append(items, a.Items...)
	}
	if err != nil {
		return nil, at, err
	}
	return sortByName(items), at, nil
}

// relist returns the ends of the items of v that are gone, followed by a new list.
func (c Client) relist(ctx context.Context, f Filter, v *view) ([]Item, position, error) {
	list, at, err := c.list(ctx, f)
	if err != nil {
		return nil, at, err
	}
	missing, unknown := v.missingFrom(list)
	nodes := make(map[identity.UUID]Item)
	for len(unknown) > 0 {
		a, err := c.ask(ctx, request{Kind: askNodes, At: at, Nodes: unknown[:min(len(unknown), maxAskedNodes)]})
		if err != nil {
			return nil, at, err
		}
		if len(a.Items) == 0 || len(a.Items) > len(unknown) {
			return nil, at, errors.New("the registrar has answered about other nodes")
		}
		for i, node := range a.Items {
			nodes[unknown[i].UUID] = node
		}
		unknown = unknown[len(a.Items):]
	}
	for i, item := range missing {
		missing[i] = explain(item, nodes[item.Node.UUID])
	}
	return append(missing, list...), at, nil
}

// ask sends q to the registrar that it names. Nodes have no subject for a single registrar, so all get it.
func (c Client) ask(ctx context.Context, q request) (_ answer, err error) {
	tries, wait := pageTries, time.Duration(0)
	if q.Kind == askChanges {
		tries, wait = pollTries, pollTime
	}
	for try := 0; try < tries && ctx.Err() == nil; try++ {
		limited, stop := context.WithTimeout(ctx, wait+answerTime<<try)
		var data []byte
		data, err = c.Bus.Request(limited, subject(c.Realm)+hedge.ToAll, encode(q))
		stop()
		if err == nil {
			return decodeAnswer(data)
		}
	}
	return answer{}, cmp.Or(context.Cause(ctx), err)
}
