// Package lease lets one node at a time hold a name, by leases from a majority of registrars. The registrars vote
// alone and in memory: they store nothing, and do not talk to each other about names.
//
// This is the plain majority vote that the PaxosLease paper (arXiv 1209.4187) begins with. Rivals can split the votes;
// each then gives back what it got, and tries again after a random pause. The paper's two phases avoid that, but need
// messages for every name at every renewal.
//
// # Rules
//
//  1. A node has a session with each voter. A voter grants a name to one session at a time.
//  2. Every request renews its session, with all of its names. So 100,000 names cost no more traffic than one.
//  3. A node trusts a session for the lease, counted from when it sent the last request that was answered. The voter
//     keeps the session longer: for a margin in which canceled work ends, and for clocks that run at different speeds.
//  4. A node holds a name while a majority of its sessions have that name. It tracks this for each name, because the
//     voters that renew a node need not be those that have granted the name.
//  5. A term that has run out stays over, whatever arrives later.
//  6. A voter that starts may have forgotten its promises. It takes the word of nodes for the names that they hold, but
//     grants no new name until all such promises have expired.
//  7. Each term has a fencing number. A voter grants only numbers above all that it may have granted for that name, and
//     none that is ahead of its clock, in microseconds. So its clock gives it a safe lower bound after a restart.
//
// Two terms of a name never overlap, and the later one has the higher number, if these conditions hold:
//
//   - Work ends within the margin after its term, and its process is not frozen meanwhile.
//   - The speeds of any two clocks differ by at most 2 %, and no voter's clock is set back across its restart.
//   - No more voters run than they say, each has its own name, and a replacement has the name of the one it replaces.
//
// # Inside
//
// voter.go and holder.go are the two sides, as pure state machines; peer.go is the holder's conversation with one
// voter. server.go and client.go connect them to a bus and a clock. list.go shows operators what a voter knows.
// sim_test.go checks the promise under faults.
package lease
