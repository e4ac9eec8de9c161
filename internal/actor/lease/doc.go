// Package lease lets one node at a time hold a name, by leases from a majority of registrars. The registrars vote
// alone and in memory: they store nothing while they run, and do not talk to each other about names. Copies that keep
// their state in a database share one voter instead (rules 19 to 27).
//
// This is the plain majority vote that the PaxosLease paper (arXiv 1209.4187) begins with. Rivals can split the votes;
// each then gives back what it got, and tries again after a random pause. The paper's two phases avoid that, but need
// messages for every name at every renewal.
//
// # Rules
//
// The name of a test has the number of its rule, as in TestRule4_….
//
//  1. A node is a lessee of each voter. A voter grants a name to one lessee at a time.
//  2. Every request renews its grant, with all of its names. So 100,000 names cost no more traffic than one.
//  3. A node trusts a grant for the lease, counted from when it sent the last request that was answered. The time
//     for which its machine was suspended counts, too. The voter keeps the lessee longer: for a margin in which
//     canceled work ends, and for clocks that run at different speeds.
//  4. A node holds a name while more than half of the voters grant it that name. It tracks this for each
//     name, because the voters that renew a node need not be those that have granted the name.
//  5. A term that has run out stays over, whatever arrives later.
//  6. A voter that starts may have forgotten its promises. It takes the word of nodes for the names that they hold, but
//     grants no new name until all such promises have expired. The wait begins again if it meets a new registrar
//     meanwhile, and whenever another registrar has its name.
//
// Fencing numbers:
//
//  7. Each term has a fencing number. A voter grants only numbers above those of the name's earlier terms. It grants
//     none that is ahead of its clock, in microseconds, unless the number closely follows that of a term.
//  8. So a voter's clock gives it a lower bound, its floor, after a restart. In a group, the floor goes back when the
//     clock does. A voter forgets numbers that have had no majority. So a wrong time does not outlast its correction.
//  9. A node chooses no number that a majority would refuse as ahead. So a minority's clock blocks nothing.
//  10. A voter may have restarted with a clock that is behind. So a grant counts only if the number is above what the
//     granting voter's clock showed when the youngest voter of the majority started.
//
// Changes of the group:
//
//  11. A voter's group has every registrar that it has met, and is at least as large as the configured number. The
//     voters of a majority must be more than half of the largest of their groups, and be in that group.
//  12. A voter removes an absent registrar only from a group that is larger than the configured number, and only when
//     the promises from before the group's last change have expired.
//  13. It removes one that may still run only after it has seen the same majority of the group for 30 seconds.
//  14. A change of the group does not shorten a lease. Meanwhile the node asks the new voter for the names it holds.
//  15. The list of servers, if there is one, gives the configured number. A voter follows a longer list at once, and a
//     shorter one when the promises from before have expired.
//
// An orderly stop of the only voter:
//
//  16. A voter that stops answers no more, and then leaves a record: how much longer its promises last, and its highest
//     fencing number. Each lessee with a name counts, and so does the rest of its own wait. In place of the wait of
//     rule 6, the next voter waits for that long, which is not at all if nobody held a name. It grants higher numbers.
//  17. A record holds only for the next voter. The registrar removes it from the disk before the first vote, and ignores
//     one that was copied, or that another start or a boot has followed. Without a record, rule 6 applies.
//  18. Only a voter that was alone leaves a record, and that shortens the wait only of one that is alone. In a group,
//     the wait also covers the promises of others: while the voter was down, the group may have changed.
//
// Copies that share a database:
//
//  19. The copies have one voter, with a fixed name. One copy at a time runs it: its host. To nodes it is the only voter,
//     which restarts now and then. Rules 1 to 7 apply, and rules 8 to 18 do not.
//  20. One row of the database names the host. A copy writes it only if it is as that copy has last seen it, and on the
//     same run of the database server. Each write is durable, and changes the row's version. A host is one no more once
//     it sees that the row names another, or that the server has restarted or failed over, which may have lost writes.
//  21. A host renews the row, and answers only for 3 seconds from when it sent the last write that it knows to have
//     succeeded. The time for which its machine was suspended counts, too. After a later renewal it goes on.
//  22. A copy takes the row from a host only after it has seen the same version, on the same run of the server, for those
//     3 seconds and a margin for the speed of clocks. So all earlier hosts are silent by then.
//  23. Then the wait of rule 6 begins. The row says how long the promises of its host may last, and the wait is at least
//     that long, because copies may differ in their longest lease. After the wait, the host takes no node's word.
//  24. A host that stops, or gives way to the copy that dispatches, answers no more. Then it frees the row, and leaves its
//     state there: the lessees with their names, last requests and remaining time, and the rest of its own wait.
//     The next host goes on from that at once. In place of too many names, it leaves a wait as in rule 16.
//  25. That state holds only for the next host, which removes it as it takes the row. It holds only on the run of the
//     server that has stored it, because a failover can bring back one that was used. Otherwise rules 22 and 23 apply.
//     The transaction that makes the keys of a new cluster leaves an empty state.
//  26. The row has a ceiling. A host grants no number above the one that it knows to be stored, and raises it in time. The
//     next host grants only numbers above the ceiling, and above the database's clock, in case a failover
//     has lost the ceiling. The clocks of the copies play no part.
//  27. A host that hears a voter of another name grants no new name, and its wait begins again.
//
// Two terms of a name never overlap, and the later one has the higher number, if these conditions hold:
//
//   - Work ends within the margin after its term, and its process is not frozen meanwhile.
//   - The speeds of any two clocks differ by at most 2 %.
//   - More than half of the voters have clocks that are never set back, and that differ by at most 2 seconds. If no
//     voter's clock is ever set back, they may differ by any amount. Only the order of the numbers depends on this.
//   - While more registrars run than the configured number, each one that starts reaches a majority of the earlier ones.
//   - Servers that a minority has taken off the list have stopped.
//   - A voter with a record does not start while promises last that the record cannot know: those of a voter with another
//     directory, or from after a snapshot to which the file system has returned without a boot.
//
// For copies that share a database, the first two conditions remain, and these replace the others:
//
//   - One database server at a time accepts writes: after a failover, the old one confirms no more. A server loses no
//     durable write without a restart.
//   - No registrar of the cluster votes by the other rules. Rule 27 only limits the harm of that.
//   - If a failover loses writes, the longest lease has not been raised in those.
//   - If a failover loses writes, or the cluster had other voters before, the database's clock is at most 2 seconds behind
//     the earlier clocks. Only the order of the numbers depends on this.
//
// While the database is down, nobody votes. So all terms end with their lease, and new ones begin when it is back.
//
// # Inside
//
// voter.go and holder.go are the two sides, as pure state machines; peer.go is the holder's conversation with one
// voter, and cohort.go renews many terms at once.
// fence.go has rules 7 to 10 for both sides. group.go and majority.go have rules 11 to 15 for the voter and the
// holder, and record.go has rules 16 and 18. server.go and client.go connect the machines to a bus and a clock. list.go
// shows operators what a voter knows, ask.go tells nodes who holds a name, and roll.go shows which registrars do not vote.
//
// host.go is the pure state machine of a copy, for rules 19 to 27. table.go describes its row, and handover.go the state
// in that. shared.go connects it to the database, a bus and a clock; sharedlist.go and sharedroll.go show each copy what
// the host knows, and whether it votes.
//
// sim_test.go and simhost_test.go check the promise under faults.
package lease
