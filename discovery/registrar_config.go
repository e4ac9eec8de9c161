package discovery

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A RegistrarConfig configures a [Registrar]. Only Bus is required.
type RegistrarConfig struct {
	// Name is shown to people. If empty, it is "registrar".
	Name string
	// Realm separates clusters that share a broker: 1 to 63 of a-z, 0-9 and hyphen. If empty, it is
	// "default".
	Realm string
	// Bus connects to the nodes. It stays open when the registrar closes.
	Bus Bus
	// Gossip connects to other registrars. If nil, there are none.
	Gossip *GossipConfig
	// Heartbeat is the interval of the nodes' heartbeats. It must be the same for the whole
	// cluster. If zero, it is 500 milliseconds. A node that misses three is probed.
	Heartbeat time.Duration
	// Oracle reports whether a subject has a subscriber, which is evidence that a silent node is still alive. It
	// is asked only about nodes that fail a probe, or whose end was reported. If nil, only the node's own answer
	// counts.
	Oracle Oracle
	// Disconnects calls notify with the name of each connection that the broker saw end, until stop
	// is called. The name of a node's connection is "tandem:" and its uuid; such a node is probed
	// at once. If Disconnects is nil or returns an error, lost nodes are noticed by their missing
	// heartbeats. After an error, it is called again with growing pauses until it succeeds.
	Disconnects func(notify func(connection string)) (stop func(), err error)
	// Ring is this process's membership in the ring of all processes. Its members count as alive,
	// lost members are probed at once, and nodes are told how to join. It stays open when the
	// registrar closes. If nil, there is none.
	Ring *Ring
	// State keeps the addresses of other registrars, and which nodes are dead, over restarts. If
	// nil, nothing is kept: a seed leads to the other registrars, which know the dead nodes.
	State Store
	// Split returns why messages do not pass between this registrar's broker and the other brokers, or "" if they
	// do. A split makes the registrar degraded. If nil, messages are assumed to pass.
	Split func() string
	// Fresh says that the broker has just been started, so that no node can be using it yet. The registrar then
	// skips its warm-up, and reports unknown actors as not found from the start.
	Fresh bool
	// Logger gets all changes of the registry. If nil, nothing is logged.
	Logger *slog.Logger
}

// An Oracle knows the subscriptions of all connections to the brokers.
type Oracle interface {
	// Holds reports whether any connection subscribes to subject. If some servers have not answered, known is
	// false, and holds may be false even though there is a subscriber.
	Holds(ctx context.Context, subject string) (holds, known bool)
}

// withDefaults returns c with its defaults filled in, and the subjects of its realm. The error lists all invalid
// fields.
func (c RegistrarConfig) withDefaults() (RegistrarConfig, subjects, error) {
	if c.Name == "" {
		c.Name = "registrar"
	}
	if c.Heartbeat == 0 {
		c.Heartbeat = defaultHeartbeat
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	s, err := newSubjects(c.Realm)
	errs := []error{err, identity.CheckNewName(c.Name), checkHeartbeat(c.Heartbeat)}
	if c.Bus == nil {
		errs = append(errs, errors.New("no bus"))
	}
	return c, s, errors.Join(errs...)
}
