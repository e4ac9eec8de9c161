package discovery

import (
	"cmp"
	"hash/fnv"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/namespace"
)

// queryQueue is shared by all registrars, so that one of them answers each query.
const queryQueue = "registrars"

// subjects builds the subjects of one realm. They contain uuids and hashes but never names, so they need no
// escaping.
type subjects struct{ prefix string }

// newSubjects returns the subjects of a realm. An empty realm is the default one.
func newSubjects(realm string) (subjects, error) {
	realm = cmp.Or(realm, identity.DefaultRealm)
	return subjects{namespace.Of(realm)}, identity.CheckRealm(realm)
}

// Realm returns the name of the realm.
func (s subjects) Realm() string {
	return strings.TrimSuffix(strings.TrimPrefix(s.prefix, namespace.Root), ".")
}

// Log is where a node publishes its operations, heartbeats and leave, in order. node is a uuid, "*" for all nodes, or
// "" to get the prefix of these subjects.
func (s subjects) Log(node string) string { return s.prefix + "reg.log." + node }

// Inbox is where a registrar gets a node's paced heartbeats, and the snapshots that it requested. node is as for Log.
// It is part of the subject so that brokers can keep one node from sending in another's name.
func (s subjects) Inbox(registrar identity.UUID, node string) string {
	return s.prefix + "reg.in." + registrar.String() + "." + node
}

// MayAnswer reports whether a node may publish on reply. It may on a registrar's inbox for that node, and on
// subjects outside of any cluster. Brokers deny all others.
func (s subjects) MayAnswer(reply string, node identity.UUID) bool {
	// The inboxes of plain requests are outside of all clusters.
	if !strings.HasPrefix(reply, namespace.Root) {
		return reply != ""
	}
	// Extract the registrar's id, and rebuild the subject from it. The comparison rejects other realms, other nodes,
	// and other spellings of a uuid.
	name, _ := strings.CutSuffix(strings.TrimPrefix(reply, s.prefix+"reg.in."), "."+node.String())
	registrar, err := uuid.Parse(name)
	return err == nil && reply == s.Inbox(registrar, node.String())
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

// Query is where nodes ask one of the registrars for the actors with a name.
func (s subjects) Query() string { return s.prefix + "reg.query" }

// Evidence is where nodes report to all registrars that a node or an actor seems to be gone.
func (s subjects) Evidence() string { return s.prefix + "reg.evidence" }

// Node is where registrars report that a whole instance is up again, suspect or gone.
func (s subjects) Node() string { return s.prefix + "reg.node" }

// RollCall is where a registrar that does not know which nodes live asks all of them for a heartbeat.
func (s subjects) RollCall() string { return s.prefix + "reg.roll" }

// Name is where registrars report that an actor of that name came or went. Two names may have the same hash, so
// receivers compare the name in the message.
func (s subjects) Name(name string) string {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name)) // It never fails.
	return s.prefix + "reg.name." + strconv.FormatUint(h.Sum64(), 16)
}

// Probe is where a node answers registrars and other nodes.
func (s subjects) Probe(node identity.UUID) string { return s.prefix + "n." + node.String() + ".probe" }

// Ack is where registrars acknowledge a node's log.
func (s subjects) Ack(node identity.UUID) string { return s.prefix + "n." + node.String() + ".ack" }

// Ring is where nodes ask a registrar for addresses of ring members.
func (s subjects) Ring() string { return s.prefix + "reg.ring" }
