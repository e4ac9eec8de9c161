package pubsub

import "context"

// A Failover lets a port keep its links while the broker of its bus fails. Only a bus that connects to brokers has
// one.
type Failover interface {
	// BrokerAddrs returns the addresses of all known brokers. It never blocks.
	BrokerAddrs() []string

	// DialBackup connects to one of them, and returns the ID of the broker. The bus stays with that
	// broker and does not reconnect. Its Publish never blocks.
	DialBackup(ctx context.Context, addr string) (bus Bus, broker string, err error)

	// IsMoving reports whether bus, which is disconnected, may still be on its way to another broker. It is false if
	// bus only wraps the one that has this Failover, because a wrapper may be down for reasons of its own.
	IsMoving(bus Bus) bool
}

// A FailoverHook attaches a [Failover] to the bus that embeds it. The hook has no exported method, so it adds nothing
// to the public API of that bus. A user's type that embeds the bus inherits the hook, and so keeps failover.
type FailoverHook struct{ f Failover }

// NewFailoverHook returns a hook through which [FailoverOf] finds f.
func NewFailoverHook(f Failover) FailoverHook { return FailoverHook{f} }

// failover is the method that [FailoverOf] looks for. Every type that embeds the hook inherits it.
func (h FailoverHook) failover() Failover { return h.f }

// FailoverOf returns the Failover of bus, or nil if it has none.
func FailoverOf(bus Bus) Failover {
	if hook, ok := bus.(interface{ failover() Failover }); ok {
		return hook.failover()
	}
	return nil
}
