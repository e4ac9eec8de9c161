package discovery

import (
	"context"

	"github.com/tandem-actors/tandem/discovery/internal/membership"
	"github.com/tandem-actors/tandem/discovery/internal/server"
	"github.com/tandem-actors/tandem/discovery/internal/wire"
)

// This file gives public names to the parts of the internal packages that programs may use. Each comment lists the
// methods or fields, because go doc does not follow an alias.

// A Bus is the part of a message bus that discovery needs. The buses of package transport implement it. Its methods
// are Publish, Request, Subscribe, Flush and Err; see [wire.Bus].
type Bus = wire.Bus

// A Store persists the few bytes that a process needs after a restart. Its methods are Load and Save; see
// [wire.Store].
type Store = wire.Store

// An Entry is one registered actor. Its fields are Actor, Endpoints, Seq and Registered; see [wire.Entry].
type Entry = wire.Entry

// CompareAge sorts actors of one name in the order in which [Client.Find] tries them: the newest first (rule 8).
func CompareAge(a, b Entry) int { return wire.CompareAge(a, b) }

// A Why says why an actor ended. It has a Reason and, if the actor was canceled, a Canceller; see [wire.Why].
type Why = wire.Why

// A Registrar keeps a copy of what all nodes have registered, answers lookups, and evicts dead nodes. It is safe
// for concurrent use. Its methods are:
//
//   - List(Query) and Nodes return the actors and nodes that it knows. Known and Match return only their ids.
//   - Watch returns a [Watcher], which receives all changes from now on.
//   - Evict(ctx, EvictTarget) removes a node that does not answer.
//   - Ready and Status report its state.
//   - GossipAddr returns its address for other registrars, and PingAt checks the address of another.
//   - Drain and then Close shut it down.
//
// See [server.Registrar], or run
//
//	go doc github.com/tandem-actors/tandem/discovery/internal/server Registrar.List
type Registrar = server.Registrar

// A RegistrarConfig configures a [Registrar]. Only Bus is required. Name and Realm identify the registrar, Gossip
// connects it to other registrars, and State keeps its memory of them over restarts. Oracle, Disconnects and Ring
// help it to tell dead nodes from slow ones. For these fields and for Heartbeat, Split, Fresh and Logger, see
// [server.RegistrarConfig].
type RegistrarConfig = server.RegistrarConfig

// NewRegistrar starts a registrar, which looks for other registrars in the background. ctx limits only the start.
func NewRegistrar(ctx context.Context, cfg RegistrarConfig) (*Registrar, error) {
	return server.NewRegistrar(ctx, cfg)
}

// An Oracle knows the subscriptions of all connections to the brokers. Its method Holds reports whether a subject
// has a subscriber; see [server.Oracle].
type Oracle = server.Oracle

// ConnectionPrefix begins the name of a node's connection for the registry. It is "tandem:", and the node's uuid
// follows. When such a connection ends, brokers tell registrars its name.
const ConnectionPrefix = server.ConnectionPrefix

// A Query selects the actors that a registrar lists, by their Name and their Node. All includes those that are not
// up. The zero Query selects all live actors; see [server.Query].
type Query = server.Query

// A Record is an actor as a registrar sees it: an [Entry] with its State and NodeLastSeen; see [server.Record].
type Record = server.Record

// A NodeRecord is one instance of a node as a registrar sees it. Its fields are Node, State, Actors, LastSeen,
// Epoch, Reason, Behind and Draining; see [server.NodeRecord].
type NodeRecord = server.NodeRecord

// A State is a string that says whether a registrar considers a node, and with it the node's actors, alive.
type State = server.State

// The states of nodes and actors.
const (
	StateUp      State = server.StateUp
	StateSuspect State = server.StateSuspect // does not answer; hidden, not yet evicted
	StateEvicted State = server.StateEvicted // kept for a while, in case the node comes back
)

// A Status describes the state of a registrar: the other registrars, counts of nodes, actors and messages, and in
// Degraded why its answers may be stale. For all fields, see [server.Status].
type Status = server.Status

// A Member is a live registrar, according to gossip. Its fields are Name, ID, Addr and Route; see [wire.Member].
type Member = wire.Member

// A Watcher receives the events that happen after it was made. Its method Events returns their channel. Call Close
// when you are done; see [server.Watcher].
type Watcher = server.Watcher

// An Event is one change in what one registrar knows. Its fields are Index, Time, Type, Node, Actor, Reason and
// Canceller; see [server.Event].
type Event = server.Event

// An EventType is a string that says what happened.
type EventType = server.EventType

// The types of events. To keep a list up to date, call Watch and then List on a [Registrar], and apply the events
// to the list.
const (
	EventNodeUp            EventType = server.EventNodeUp            // an instance is seen for the first time
	EventNodeSuspect       EventType = server.EventNodeSuspect       // the node does not answer; its actors are hidden
	EventNodeRestored      EventType = server.EventNodeRestored      // a suspect or evicted node is up again
	EventNodeLeft          EventType = server.EventNodeLeft          // the node announced its shutdown
	EventNodeEvicted       EventType = server.EventNodeEvicted       // the node was declared dead, with its actors
	EventActorRegistered   EventType = server.EventActorRegistered   // also sent when an evicted node returns
	EventActorDeregistered EventType = server.EventActorDeregistered // the actor ended
	EventActorCanceled     EventType = server.EventActorCanceled     // the actor ended because the Canceller asked
	EventActorEvicted      EventType = server.EventActorEvicted      // the actor's node was evicted

	// EventReset means that the watcher missed events, or that very many actors changed at once. List again.
	EventReset EventType = server.EventReset
)

// An EvictTarget says which instance of a node to evict. Its fields are Node, Force, By and Reason; see
// [server.EvictTarget].
type EvictTarget = server.EvictTarget

// An EvictResult says which Node was evicted, and how many Actors it had; see [server.EvictResult].
type EvictResult = server.EvictResult

// ErrAlive means that a node was not evicted because it answered a probe.
var ErrAlive = server.ErrAlive

// A GossipConfig says how a process finds others, and how others find it. Its fields are Bind, Advertise, Seeds,
// Keys and Route; see [membership.GossipConfig].
type GossipConfig = membership.GossipConfig

// A Ring is this process's membership in the ring of all processes of a cluster. It shows which processes are
// alive, without NATS. It carries no registrations. Its methods are:
//
//   - Members returns all live processes.
//   - Ping and PingAt report whether one process answers now.
//   - Addr returns the address at which others reach this member.
//   - Close leaves the ring.
//
// See [membership.Ring].
type Ring = membership.Ring

// A RingConfig says how a process joins the ring of all processes. It embeds a [GossipConfig], and adds Realm, ID,
// Name, Role, Find and Logger. ID and Name are required; see [membership.RingConfig].
type RingConfig = membership.RingConfig

// JoinRing joins the ring. It returns as soon as others can reach this process. It looks for others in the
// background, as long as the ring lives.
func JoinRing(cfg RingConfig) (*Ring, error) { return membership.JoinRing(cfg) }

// A RingPort is a node's address in the ring of all processes; see [Client.OpenRingPort]. Its methods are Addr and
// Close; see [membership.Port].
type RingPort = membership.Port

// A RingMember is a live process in the ring. Its fields are ID, Name, Role and Addr; see [membership.RingMember].
type RingMember = membership.RingMember

// A Role is a string that says what kind of process a member is.
type Role = membership.Role

// The roles.
const (
	RoleNode      Role = membership.RoleNode
	RoleRegistrar Role = membership.RoleRegistrar
)
