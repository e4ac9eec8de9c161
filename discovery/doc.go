// Package discovery knows which actors exist and on which nodes they run.
//
// Every node has a [Client]. It registers the node's actors and looks up others. A few [Registrar]
// processes keep a copy of what all clients registered. Nodes are the truth about their actors,
// registrars only remember: if all of them restart, the nodes tell them everything again.
//
// # Rules
//
// A run is one start of a node, from its process's start to its end. Tests name the rule that they
// check.
//
//  1. One writer. Each run has a log of its actors. Only the run itself writes to it, one operation
//     per sequence number. Copies of a log differ only in how far they got.
//  2. Merge. The longer of two copies is right. Operations that a copy has already are skipped, a
//     gap is closed by a snapshot, and a snapshot never makes a copy shorter.
//  3. Runs. A run is identified by its uuid, which is new for each process start. Runs of nodes
//     with the same name never overwrite each other. When a newer run appears, the older ones are
//     probed at once, and stay as long as they answer.
//  4. Obits. A registrar that finds a run dead adds an obit to its copy. It never changes another's
//     log. An obit is valid for the run's incarnation and those below. A live run that hears of its
//     obit raises its incarnation, and its actors are back as they were.
//  5. Graves. The obit stays when the copy is dropped, so an old copy elsewhere cannot bring
//     the run back. A run that leaves gets an obit that nothing refutes. Obits are kept for
//     15 minutes. Registrars do not tell others about runs that nobody has heard for 5, so no copy is
//     older than that.
//  6. Evidence. A registrar probes a run after three missed heartbeats, a report by a client that
//     could not reach it, news from the broker that its connection ended, or a newer run of the
//     same name. It asks the run itself, the brokers whether anybody subscribes for it, and the
//     ring of all processes. If the run answers, all is well. If not, its actors are hidden at
//     once. If one of the others still sees the run, it is probed again after 0.5, 1, 2 and then
//     every 4 s, and evicted after 10 s of silence. If nobody sees it, the second round of probes
//     evicts it.
//  7. Hearing. A registrar that hears a run itself does not believe others that the run is dead: it
//     probes the run, which may refute. A registrar that knows a run only through gossip leaves it
//     to the registrars that hear it, unless none of them has for a minute.
//  8. Order. If several live actors have the same name, the one that registered last comes first,
//     by the clock of its node. Of equal times, the greater uuid comes first. Find, WaitFor
//     and Query agree on that.
//  9. Gossip is a hint. It carries the heads of logs: how long each is, and its hash. A registrar
//     that misses something asks the node for a snapshot or, if it cannot reach the node, the
//     registrar that sent the head.
//  10. Denial. Only a registrar may say that there is no actor of a name, and only if nothing speaks
//     for one. A registrar that has just started, or had no connection, calls all nodes. For two
//     seconds, in which they find their way back, it tells who is there but not that somebody is
//     missing. Nor does it deny anybody while it misses something that a run has registered, or an
//     actor whose run is suspect. After a start, it misses the runs that it has saved and the other
//     registrars, for up to 10 seconds. Such queries wait for a second at most, and then the answer
//     is that it is in doubt.
//  11. The gate. A registrar evicts nobody, hides nobody and confirms no death while its own view
//     may be wrong: its connection is down or has just come back, it has just started, it is
//     draining, it was stopped for a while, it sees less than half of the registrars that it
//     knows, or its gossip is unhealthy. It goes on to answer, and its status says why it is
//     degraded. Registrars that left or were replaced do not count.
//  12. Mass failure. If more than three runs and more than 30 % of all would be evicted within 10
//     s, nobody is: they stay suspect until enough of them answer, or an operator evicts them. A
//     run that fell silent before a newer run of its name appeared was restarted and does not
//     count.
//  13. Consent. A run is evicted after two rounds of probes, 600 ms apart, so that a connection
//     that was reset has time to return. With three or more registrars, two others then probe the
//     run for up to 500 ms. One must agree that it is dead, and none may see it alive. With two
//     registrars each decides alone, as neither could tell which of them is cut off.
//  14. First-hand news needs no probe. A run that says that it leaves is gone at once, and so is an
//     actor that its own node denies.
//  15. Silence. That a run does not answer a client proves nothing: its machine may be busy or far
//     away. The client takes another actor of that name. If there is none, it goes on asking for 3
//     seconds, or up to 10 if answers have been slow. Then the lookup ends in doubt, with
//     ErrUnreachable and not with ErrNotFound.
//  16. Poor networks. Where packets get lost, a live run loses its connection and needs seconds to
//     get a new one. That looks like a crash, but late heartbeats come first. If a run, or more than
//     30 % of all runs, had a heartbeat delayed by over 500 ms within the last minute, the run is
//     evicted only after 20 s of silence. It is still hidden at once. A run that was restarted gets
//     no such time.
//
// # Two rings
//
// Registrars gossip heads and obits among themselves, in a small ring (registrar_gossip.go). A
// second [Ring] has all processes of the cluster as members, nodes included. It carries nothing but
// who is there: a third way, beside NATS and the broker's word, to see that a process is alive.
// Nodes ask a registrar where it is ([FindRing]). Both rings look for lost members as long as they
// live, since memberlist gives up after 30 seconds.
//
// # Who runs what
//
// One goroutine of a registrar owns all of its state; everything else sends it messages. A client
// has one goroutine each for its heartbeat, for what it publishes, and for keeping the names it
// uses up to date. Close ends these goroutines and waits for them.
//
// # Where to look
//
//	client*.go      a node's part: register, find, wait, watch
//	core*.go        everything that a registrar decides, without I/O, clock or locks
//	registrar*.go   what surrounds the core: the bus, gossip, probes, saved state
//	ring*.go        memberlist, for both rings
//	log.go          the log of one run
//	line.go         questions to others, repeated until somebody answers
//	wire.go, bus.go the messages and their subjects
//
// To add a kind of message, add it to the kinds in wire.go and to check there, then handle it: in
// core_handle.go for registrars, in [Client] serve for nodes. The linter lists every switch that
// must know it. Older releases ignore kinds and fields that they do not know, so the version stays.
package discovery
