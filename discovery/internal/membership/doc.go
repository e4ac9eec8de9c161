// Package membership finds out which processes are alive, by gossip over UDP and TCP. It wraps
// hashicorp/memberlist, and does not depend on NATS. There are two groups:
//
//   - The [Ring] has all processes of a cluster as members, and carries only membership.
//   - The [Gossip] has the registrars as members, and also carries their messages to each other.
//
// Start at group.go, which both are built on.
//
//	group.go         one memberlist: its members, pings, and how to leave
//	group_rejoin.go  the search for seeds and lost members
//	group_sync.go    how members notice that their lists differ
//	ring.go          the ring of all processes
//	port.go          a node before, or instead of, its membership in the ring
//	admission.go     which nodes a registrar lets join the ring
//	gossip.go        the group of registrars: broadcasts, direct messages and state exchanges
//	config.go        addresses and memberlist's timeouts
//	dialer.go        sockets
//	keys.go          key rotation, and memberlist's log
//
// [Ring], [RingConfig], [RingMember], [Role], [Port] and [GossipConfig] are public through aliases in package
// discovery. An exported method or field that you add to one of them is public too.
package membership
