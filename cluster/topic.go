package cluster

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/actor/topic"
	"github.com/tandem-actors/tandem/internal/base/stopping"
)

// A Topic names values that reach all subscribers of a key, on any node. It stores nothing. A value crosses the network
// once for each node that reads its key, and arrives as [Func] says. A key is any string, and matches only itself.
//
//	const Lines = cluster.Topic[string]("lines")
type Topic[T any] string

// Publish sends v to the present subscribers of key, and does not wait for them to read. After an error, nothing was
// sent. An entity or singleton should pass its own ctx: then its values come before those of its successor.
//
// A node's first Publish of a topic needs a registrar, and fails with [ErrClosed] once [Node.Close] has begun. It looks
// for the subscribers' nodes, and waits up to 2 seconds for those that do not answer. The same holds after ten minutes
// without values, if nobody subscribes. So a hook of [OnEnd] that publishes needs [Node.Drain] before Close.
func (t Topic[T]) Publish(ctx context.Context, n *Node, key string, v T) error {
	payload, err := encode(readsGo, v, "message", string(t))
	if err != nil {
		return err
	}
	return publishPayload(ctx, n, string(t), key, payload)
}

// Subscribe returns the values that are published after it returns, for one loop. Those of one node come once and in
// order. Subscribe waits up to 2 seconds for publishers' nodes that do not answer.
//
// A [*Lagged] stands for a gap, and a [*BadMessage] for a value of another type; the loop may go on. If Missed is zero,
// the size of the gap is unknown, as after the death of a node that has published in the topic.
//
// Any other error is the last item: the cause of ctx, [ErrClosed] with the node, or why Subscribe has failed. With the
// ctx of an endpoint, or of a service's request or task, it is [ErrMoved] when [Draining] is closed.
// Leaving the loop also ends the subscription.
//
// An entity follows a topic by subscribing with the ctx of its Serve, or of a task of its nursery, and holding a [KeepAlive]
// while it reads. Values alone do not keep it from being idle. If an entity or singleton with a KeepAlive is to end, such
// subscriptions end with ErrMoved after its running calls, so that the loop can call done.
//
// A draining node has each entity that follows a topic started on another node, if there is one. Values that are published
// between the two subscriptions reach neither. After a crash, only the next call or reminder starts the entity.
func (t Topic[T]) Subscribe(ctx context.Context, n *Node, key string) iter.Seq2[T, error] {
	s, failure := subscribeToKey(ctx, n, string(t), key)
	return func(yield func(T, error) bool) {
		var zero T
		end := failure
		if end == nil {
			end = s.Each(func(payload []byte, lagged error) bool {
				if lagged != nil {
					return yield(zero, lagged)
				}
				return yield(decode[T](payload, "message", string(t), n))
			})
		}
		if end != nil {
			yield(zero, end)
		}
	}
}

func publishPayload(ctx context.Context, n *Node, name, key string, payload []byte) error {
	hub, err := hubOf(n)
	if err == nil {
		err = hub.Publish(ctx, name, key, payload)
	}
	return topicError(ctx, n, "publish in", name, err)
}

func subscribeToKey(ctx context.Context, n *Node, name, key string) (s *topic.Subscription, err error) {
	var draining <-chan struct{}
	isOfService := stopping.Of(ctx) != nil && engine.ActorOf(ctx) == nil && engine.TermOf(ctx) == nil
	if driver.Running(ctx) != nil || isOfService { // An actor's other work goes on during a drain.
		draining = Draining(ctx)
	}
	hub, err := hubOf(n)
	if err == nil {
		s, err = hub.Subscribe(ctx, name, key, draining)
	}
	return s, topicError(ctx, n, "subscribe to", name, err)
}

func hubOf(n *Node) (*topic.Hub, error) {
	if n == nil || n.engine == nil {
		return nil, fmt.Errorf("%w: it needs a node from cluster.Start", ErrMisuse)
	}
	return topic.Of(n.engine, topic.Lister{Bus: n.engine.Bus, Realm: n.cfg.Realm, HasKeys: n.fabric.Keys != "" || n.fabric.Uplink != nil}), nil
}

// topicError adds the action and the topic to err, which may be nil. If ctx is done, its cause takes the place of err.
func topicError(ctx context.Context, n *Node, action, name string, err error) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, ErrBusy): // An endpoint that returns it must not seem to have refused its call.
		err = n.engine.AsNode(err)
	}
	return fmt.Errorf("%s topic %.200q: %w", action, name, err)
}
