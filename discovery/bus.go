package discovery

import (
	"cmp"
	"context"
	"hash/fnv"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/namespace"
)

// A Bus is the part of a message bus that discovery needs. The buses of package transport implement
// it. All methods may be called at the same time.
type Bus interface {
	// Publish sends data. If reply is not empty and subject has no subscriber, an empty message arrives on reply.
	Publish(subject, reply string, data []byte) error
	// Request publishes data and returns the first answer. It returns [fault.ErrUnreachable] at once if subject
	// has no subscriber.
	Request(ctx context.Context, subject string, data []byte) ([]byte, error)
	// Subscribe calls handle for each message, one at a time, in the order of each publisher. If
	// several subscribers have the same non-empty queue, each message goes to one of them.
	Subscribe(subject, queue string, handle func(subject, reply string, data []byte)) (unsubscribe func(), err error)
	// Flush returns when everything published and subscribed before has reached the broker.
	Flush(ctx context.Context) error
	// Err returns nil while the bus works, and otherwise why it does not.
	Err() error
}

// queryQueue is shared by all registrars, so that one of them answers each query.
const queryQueue = "registrars"

// subjects builds the subjects of one realm. They contain uuids and hashes but never names, so they need no
// escaping.
type subjects struct{ prefix string }

func newSubjects(realm string) (subjects, error) {
	realm = cmp.Or(realm, identity.DefaultRealm)
	return subjects{namespace.Of(realm)}, identity.CheckRealm(realm)
}

func (s subjects) realm() string {
	return strings.TrimSuffix(strings.TrimPrefix(s.prefix, namespace.Root), ".")
}

// log is where a node publishes its operations, heartbeats and leave, in order.
func (s subjects) log(node string) string { return s.prefix + "reg.log." + node }

// inbox is where a registrar gets the snapshots that it requested from a node.
func (s subjects) inbox(registrar identity.UUID, node string) string {
	return s.prefix + "reg.in." + registrar.String() + "." + node
}

// mayAnswer reports whether a node may publish on reply. It may on a registrar's inbox for that node, and on
// subjects outside of any cluster. Brokers deny all others.
func (s subjects) mayAnswer(reply string, node identity.UUID) bool {
	if !strings.HasPrefix(reply, namespace.Root) {
		return reply != ""
	}
	name, _ := strings.CutSuffix(strings.TrimPrefix(reply, s.prefix+"reg.in."), "."+node.String())
	registrar, err := uuid.Parse(name)
	return err == nil && reply == s.inbox(registrar, node.String())
}

// isNodeSubject reports whether subject is prefix followed by the node's uuid. Only that node may publish there.
func isNodeSubject(subject, prefix string, node identity.UUID) bool {
	name, ok := strings.CutPrefix(subject, prefix)
	if !ok {
		return false
	}
	id, err := uuid.Parse(name)
	return err == nil && id == node
}

// query is where nodes ask one of the registrars for the actors with a name.
func (s subjects) query() string { return s.prefix + "reg.query" }

// evidence is where nodes report to all registrars that a node or an actor seems to be gone.
func (s subjects) evidence() string { return s.prefix + "reg.evidence" }

// node is where registrars report that a whole instance is up again, suspect or gone.
func (s subjects) node() string { return s.prefix + "reg.node" }

// rollCall is where a registrar that does not know which nodes live asks all of them for a heartbeat.
func (s subjects) rollCall() string { return s.prefix + "reg.roll" }

// name is where registrars report that an actor of that name came or went.
func (s subjects) name(name string) string {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name)) // It never fails.
	return s.prefix + "reg.name." + strconv.FormatUint(h.Sum64(), 16)
}

// probe is where a node answers registrars and other nodes.
func (s subjects) probe(node identity.UUID) string { return s.prefix + "n." + node.String() + ".probe" }

// ack is where registrars acknowledge a node's log.
func (s subjects) ack(node identity.UUID) string { return s.prefix + "n." + node.String() + ".ack" }
