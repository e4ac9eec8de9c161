package transport

import (
	"context"

	"github.com/tandem-actors/tandem/identity"
	errtypes "github.com/tandem-actors/tandem/transport/internal/errtypes"
	"github.com/tandem-actors/tandem/transport/internal/link"
	"github.com/tandem-actors/tandem/transport/internal/membus"
	"github.com/tandem-actors/tandem/transport/internal/natsbus"
	"github.com/tandem-actors/tandem/transport/internal/pubsub"
)

// A Bus carries messages on subjects, at most once, in order from one publisher to one subscription. Its methods are
// Publish, Request, Subscribe, MaxPayload, Flush, Err and Close. [pubsub.Bus] says what each of them must do.
type Bus = pubsub.Bus

// ErrDisconnected means that the broker cannot be reached at the moment. The bus keeps trying to
// connect. Messages published meanwhile are refused, not stored.
var ErrDisconnected = pubsub.ErrDisconnected

// The bus over NATS.

// NATS is a [Bus] over one connection to a NATS server. If the connection is lost, it reconnects, however
// long that takes, and renews its subscriptions.
//
// Besides the methods of a Bus, it has Outage, OnRestore and Denied, which report on its connection, Disconnects and
// Holds, which report on those of other clients, and Serve. See [natsbus.NATS].
type NATS = natsbus.NATS

// A DialConfig says which NATS server to use, and with which credentials. The zero DialConfig uses a server on this
// host, without credentials. Its fields are URL, Name, Credentials, Login, TLS, Certificates, Queue and Logger.
// See [natsbus.DialConfig].
type DialConfig = natsbus.DialConfig

// A Login proves to the brokers of a cluster who connects. Its methods are UUID, Statement and Sign.
// See [natsbus.Login].
type Login = natsbus.Login

// Certificates supplies TLS certificates that may change while a bus lives. Its methods are Roots and Certificate.
// See [natsbus.Certificates].
type Certificates = natsbus.Certificates

// A ServiceConfig describes a NATS micro service for the method Serve of [NATS]. Its fields are Name, Version,
// Description, Metadata, Prefix and Endpoints. See [natsbus.ServiceConfig].
type ServiceConfig = natsbus.ServiceConfig

// An AdvisoryError says why a NATS server does not report connections that end. The method Disconnects of [NATS]
// returns it. Its fields are Subject and Err. See [errtypes.AdvisoryError].
type AdvisoryError = errtypes.AdvisoryError

// ErrRefused means that a broker rejects this process: its keys or credentials are missing or wrong.
var ErrRefused = natsbus.ErrRefused

// ErrCredentials means that the credentials file of a [DialConfig] cannot be read.
var ErrCredentials = natsbus.ErrCredentials

// InboxPrefix begins the subjects on which a node with a [Login] gets answers. The node's uuid follows.
const InboxPrefix = natsbus.InboxPrefix

// Dial connects to a server. The server may just be starting, so Dial tries until ctx is done, or for 5 seconds if
// ctx has no deadline. It gives up early if another try cannot help, for example with [ErrRefused] or
// [ErrCredentials].
func Dial(ctx context.Context, cfg DialConfig) (*NATS, error) { return natsbus.Dial(ctx, cfg) }

// CheckURL returns an error if url, or one of several separated by commas, cannot be the address of
// a NATS server. An example is the registrar's HTTP address. [Dial] checks the same; programs call
// CheckURL before they start anything. An empty url is the default one.
func CheckURL(url string) error { return natsbus.CheckURL(url) }

// The bus in memory.

// Memory connects buses within one process. By itself it loses nothing and uses no clock, and it works in a synctest
// bubble.
//
// Its method Attach returns a new bus. SetFault, SetFaults, Cut and Heal make the network between buses fail, Seed
// makes the failures repeatable, and FaultStats counts them. See [membus.Memory].
type Memory = membus.Memory

// A MemoryBus is a [Bus] on a [Memory].
//
// Its methods Stall and Release simulate a frozen process, Kill a killed one, and Disconnect and Reconnect a lost
// connection. It also has OnRestore and Dropped. See [membus.MemoryBus].
type MemoryBus = membus.MemoryBus

// A Fault says what happens to messages from one bus of a [Memory] to another. The zero Fault does nothing. Its
// fields are the probabilities Drop, Duplicate and Reorder, and the durations Delay and Jitter. See [membus.Fault].
type Fault = membus.Fault

// FaultStats counts what the faults of a [Memory] have done. Its fields are Dropped, Duplicated, Reordered, Delayed
// and Lost. See [membus.FaultStats].
type FaultStats = membus.FaultStats

// NewMemory returns a Memory with no bus attached.
func NewMemory() *Memory { return membus.NewMemory() }

// Links between nodes.

// A Port is one node's end of its links with all other nodes. Between two ports, frames arrive once
// and in order, whatever the bus drops, repeats or reorders, until one side gives up on the other.
// It is safe for concurrent use.
//
// [link.Port] describes its methods:
//
//	Send                           send a frame, and wait for room if necessary
//	Offer, OfferThen, Ask, Beat    queue a frame without waiting
//	Push, Wake, Soon               send the queued frames
//	Flush, Heard, Acknowledged     learn how far frames have come
//	OpenDirect, Direct             enable and list direct connections
//	MaxFrame, Version              learn what may be sent
//	Stats, Restored                read counters
//	Forget, Close                  end one link, or all
type Port = link.Port

// A PortConfig configures a [Port]. The zero PortConfig works. Its fields are Realm, Grace and Versions, and its
// method Listen opens the port. See [link.PortConfig].
type PortConfig = link.PortConfig

// A Receiver gets what arrives at a [Port]. Its methods are Receive, Unreachable and Lost. They are called from several
// goroutines and must not block. See [link.Receiver].
type Receiver = link.Receiver

// A Class separates urgent frames from bulk data.
type Class = link.Class

// The classes of frames. There is no order between them: each has a subject of its own.
const (
	// Control is for frames that are few and small, such as cancels. They overtake data, and sending them
	// never waits for room.
	Control Class = link.Control
	// Data is for bulk frames. Sending them waits while the queue for the peer is full.
	Data Class = link.Data
)

// Stats counts the frames, batches and acknowledgments of a [Port] since Listen. See [link.Stats].
type Stats = link.Stats

// Versions is the range of versions of the wire protocol that a node speaks. Its fields are Oldest and Newest.
// See [link.Versions].
type Versions = link.Versions

// A DirectConfig says how a [Port] connects directly to the nodes that it talks to. Its fields are Listen, Advertise,
// Prover, Patience and Logger. See [link.DirectConfig].
type DirectConfig = link.DirectConfig

// A Prover has the keys with which a node opens direct connections. Its methods are Prove and Verify.
// See [link.Prover].
type Prover = link.Prover

// ErrListen is matched by all errors of the method OpenDirect of [Port].
var ErrListen = link.ErrListen

// ErrGone is the reason for a lost link when the peer's process has ended.
var ErrGone = link.ErrGone

// Listen opens the port of node self, with the defaults of [PortConfig] for everything but the realm. From then on,
// receiver gets what other nodes of the realm send to self. The bus must outlive the port. Use each uuid for one port
// only.
func Listen(bus Bus, realm string, self identity.UUID, receiver Receiver) (*Port, error) {
	return link.Listen(bus, realm, self, receiver)
}
