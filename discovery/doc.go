// Package discovery is the registry that knows which actors exist and on which nodes they run. Most
// programs need only package cluster, which uses discovery for them. Use this package to embed a
// registrar in your own program, or to list and watch what a registrar knows.
//
// Every node has a [Client], which registers the node's actors and looks up others. A few [Registrar]
// processes keep replicas of what all clients have registered. Each node is the source of truth for
// its own actors: if all registrars restart, the nodes send them everything again.
//
// # Words
//
//   - An instance is one start of a node, from the start of its process to the end.
//   - The log of an instance lists its registrations and deregistrations. A registrar's copy is a replica.
//   - The head of a log is its length and hash. A heartbeat carries the head.
//   - A probe asks an instance whether it is alive. An instance that fails a probe is suspect: lookups
//     no longer return its actors. An instance that is declared dead is evicted.
//   - A tombstone records that an instance was evicted or has left.
//   - The incarnation is a counter that a live instance raises to refute its tombstone.
//
// # Rules
//
// Comments and tests refer to these rules by number.
//
//  1. One writer. Only an instance itself writes to its log, one operation per sequence number.
//     Replicas of a log therefore differ only in their length.
//  2. Merge. The longer of two replicas is right. A replica skips operations that it already has. A
//     snapshot closes a gap, and never makes a replica shorter.
//  3. Instances. An instance is identified by its uuid, which is new for each start. Instances with
//     the same node name never overwrite each other. When a newer one appears, the older ones are
//     probed at once, and stay as long as they answer.
//  4. Tombstones. A registrar that finds an instance dead adds a tombstone, and never changes the
//     log. The tombstone covers the instance's incarnation and all lower ones. A live instance that
//     learns of its tombstone raises its incarnation, which restores its actors.
//  5. Retention. A tombstone outlives the replica, so that an old replica elsewhere cannot revive
//     the instance. An instance that leaves gets a tombstone that cannot be refuted. Tombstones are
//     kept for 15 minutes. That is enough, because registrars stop gossiping an instance that none of
//     them has heard for 5 minutes.
//  6. Evidence. A registrar probes an instance after three missed heartbeats, when a client could
//     not reach it, when the broker reports that its connection ended, or when a newer instance has
//     its name. The probe goes to the instance itself and to the ring of all processes. The brokers,
//     which know its subscriptions, are asked only once it has failed a try or its end was reported.
//     That does not delay the result. If the instance does not answer, its actors are hidden at
//     once. If a broker or the ring still sees it, it is probed again after 0.5, 1, 2 and then every
//     4 s, and evicted after 10 s of silence. Otherwise the second round of probes evicts it.
//  7. Direct contact. A registrar that hears an instance does not accept another's tombstone for it.
//     It probes the instance, which may refute the tombstone. A registrar that knows an instance only
//     by gossip leaves probing to the registrars that hear it, unless none has for a minute.
//  8. Order. Of several live actors with the same name, the one that registered last comes first, by
//     the clock of its node. If the times are equal, the greater uuid comes first. Find, WaitFor and
//     Query all use this order.
//  9. Gossip is a hint. It carries only the heads of logs. A registrar whose replica is behind asks
//     the node for a snapshot or, if it cannot reach the node, the registrar that sent the head.
//  10. Negative answers. Only a registrar may say that no actor has a name, and only if it has no
//     sign of one. A registrar that has just started or reconnected asks all nodes for a heartbeat.
//     For two seconds, while nodes reconnect, it returns the actors that it knows but gives no
//     negative answer. It also gives none while a replica is behind, or for a name with an actor on a
//     suspect instance. After a start, it waits up to 10 seconds for the instances in its saved state
//     and for the other registrars. Such a query is postponed for at most a second, and then gets the
//     answer that the registrar is in doubt.
//  11. Blocked evictions. A registrar does not suspect or evict an instance, or confirm a death, while
//     its own view may be wrong: its connection is down or has just come back, it has just started, it
//     is draining, its process was paused, it sees less than half of the registrars that it knows, or
//     its gossip is unhealthy. It still answers queries, and its status says why it is degraded.
//     Registrars that left or were replaced do not count as known.
//  12. Mass failure. If more than three instances, and more than 30 % of all, would be evicted within
//     10 s, each stays suspect for a minute first, unless enough of them answer. Further failures do not
//     extend that minute, and time in which evictions are blocked is no part of it. An instance that fell
//     silent before a newer one with its name appeared was restarted, and does not count. Nor does the node of a
//     stateless copy that has left the list of servers.
//  13. Confirmation. An eviction takes two rounds of probes, 600 ms apart, so that a connection that
//     was reset has time to return. With three or more registrars, two others then probe the instance
//     for up to 500 ms and vote. At least one must find it dead, and none may find it alive. With two
//     registrars, each decides alone, because neither could tell which of them is cut off.
//  14. First-hand reports need no probe. An instance that announces its shutdown is gone at once, and
//     so is an actor that its own node says it does not have.
//  15. Silence. An instance that does not answer a client may only be busy or far away. The client
//     takes another actor with that name. If there is none, it keeps asking for 3 seconds, or up to 10
//     if answers have been slow. The lookup then fails with ErrUnreachable, not ErrNotFound.
//  16. Poor networks. Where packets get lost, a live instance loses its connection and needs seconds
//     to reconnect. That looks like a crash, except that late heartbeats precede it. If an instance,
//     or more than 30 % of all, had a heartbeat delayed by over 500 ms within the last minute, the
//     instance is evicted only after 20 s of silence. Its actors are still hidden at once. An instance
//     that was restarted gets no such grace period.
//  17. Changes. Registrars send each actor that comes or goes to the nodes that use its name. Every 10
//     seconds, and whenever it may have missed a change, a node sends hashes of the actors that it knows.
//     The registrar answers with the groups of actors whose hashes differ, in several answers if necessary.
//  18. Guests. Every member of the ring handles every join, so registrars admit nodes only while the ring has
//     fewer than 32 members. A further node is a guest: it does not gossip, and its heartbeats carry the
//     address at which it answers pings. In a probe, a guest's answer counts like that of a member.
//  19. Large clusters. Registrars tell all nodes when an instance is suspect, back or gone. From 128 instances
//     on, that would add load just when a busy cluster makes nodes late. So only the nodes that use its names
//     learn that an instance with few actors is suspect or back, and none learns that an instance has left
//     that never had an actor, such as a command. Instances that go within 100 ms share a message.
//  20. Absence. When an actor goes with its node, registrars expect its name back for a minute.
//     They do not if it has ended otherwise. Lookups fail all the same; only [Client.Expects] tells the difference.
//  21. Proxies. An instance says in its heartbeats if its connection may end while it lives: something stands
//     between it and its broker, or it is about to move to another. It is then evicted only after 10 s of
//     silence, unless it was restarted. Its actors are still hidden at once.
//  22. Pacing. From 128 instances on, registrars offer nodes to send each heartbeat to only one of them, in turn.
//     The interval grows with the cluster, to 2 s from 512 instances on, unless rule 21 applies. Each heartbeat says
//     when its receiver gets the next, and silence counts from then. So no registrar relies on another to hear a
//     node. One that suspects a paced instance asks the others to probe it. No node is paced while a registrar
//     gets no reports of closed connections. A paced instance whose probes time out is
//     evicted 10 s after its last heartbeat to any registrar, whether or not a broker still sees it. Until then, a
//     registrar that saw such a timeout vetoes the eviction by one that did not.
//  23. Lost brokers. If an instance vanishes from the brokers while more than three are failing, and neither a broker
//     nor the ring reports its end, its broker may have died. It is evicted only after 10 s of silence, or up to 20 s
//     while other instances keep returning. This applies to all instances while any is paced, also to those that
//     answer in the ring.
//  24. Congestion. Late answers must not cause so many messages that they stay late. Nodes repeat their requests, and
//     registrars their pulls, with growing pauses. From 128 instances on, the ring admits no more nodes. While a tenth
//     of these instances were late within 10 s, a registrar probes only four at a time, besides suspect ones and those
//     that were restarted or whose end was reported.
//  25. Protocol. A node or a registrar with another number of the protocol is never a member or in the registry. A
//     registrar answers its messages with a refusal, and logs it once for all of its starts.
//
// # How a death is noticed
//
// A killed process closes its sockets, but a frozen or cut-off one does not, so no single signal is enough. A dead
// process is evicted after about a second, and a node that is cut off or behind a proxy after up to 10 seconds. Each of
// these signals only starts a probe:
//
//	the broker reports a closed connection    at once           registrar_probe.go
//	three heartbeats are missing              after 1.5 s       core_liveness.go
//	a paced heartbeat is a second late        within 3 s        core_pace.go
//	a node has lost a link or failed a probe  at once           client_find.go, core_handle.go
//	the ring loses a member                   within seconds    registrar_ring.go
//	a newer instance has the node's name      at the next tick  core_registry.go
//
// A probe takes up to 600 ms, and fails at once if it finds no subscriber. Brokers and the ring have 300 ms to answer.
// A node that has reported a peer prefers other actors for 5 s. Nodes end their contexts with a lost peer by
// themselves, and wait for no eviction; see package transport.
//
// # Two gossip groups
//
// Registrars gossip heads and tombstones in a small group of their own. A second
// group, the [Ring], has the processes of the cluster as members, nodes included, until it is full
// (rule 18). It carries only membership, and is a third way to see that a process is alive, besides its
// messages over NATS and the broker's reports. Nodes ask a registrar for its addresses
// ([Client.OpenRingPort]). Both groups keep looking for lost members, because memberlist gives up after
// 30 seconds.
//
// # Goroutines
//
// One goroutine of a registrar owns the registry, and all others send it messages. A client has three
// goroutines: one sends heartbeats, one publishes its outbox, and one refreshes its cache. Another one sends
// each snapshot of a very large log. Close ends these goroutines and waits for them.
//
// # Where to look
//
// The files core*.go make all decisions of a registrar. They have no I/O, clock, lock or goroutine, so a simulation can
// replay them from a seed (simworld_test.go). The files registrar*.go feed inputs to the core and perform its outputs.
//
//	client*.go           a node's part: register, find, wait, watch; start at client.go
//	wire_message.go      the kinds of messages; how they are encoded and validated
//	wire_log.go          the log of one instance: operations, heads and snapshots
//	wire_diff.go         how a node and a registrar compare the actors of a name
//	requester.go         requests and probes, with retries
//	core.go              one step of the core; core_handle.go says what each message does
//	core_registry.go     how updates merge into replicas; core_replica.go has their layout
//	core_liveness.go     when an instance is probed, suspect and evicted; core_confirm.go has the votes
//	core_massfailure.go  how long evictions wait when many instances fail at once
//	core_pace.go         which heartbeats a large cluster sends; client_pacer.go is the node's part
//	core_answer.go       when a lookup may get a negative answer
//	registrar.go         start and stop; registrar_config.go has the settings
//	registrar_loop.go    the loop around the core
//	registrar_probe.go   the probe itself, and the broker's reports of closed connections
//	registrar_refusal.go the processes of another protocol; gossip_scout.go looks for such registrars before a start
//	registrar_state.go   what is saved over a restart
//	registrar_items.go   what nodes list and watch; registrar_directory.go serves it
//	group*.go            one memberlist, on which both gossip groups are built
//	gossip.go            the group of registrars: broadcasts, direct messages and state exchanges
//	ring*.go             the ring of all processes, its guests, and which nodes may join it
//
// To add a kind of message, add a constant to wire_message.go and validate its fields in message.check. Then handle it
// in core_handle.go for registrars, or in Client.serve for nodes. The linter lists every switch that lacks it. Processes
// ignore unknown kinds and fields, so the number of the protocol stays.
package discovery
