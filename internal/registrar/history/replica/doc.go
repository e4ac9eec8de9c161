// Package replica makes one store of the files of all registrars, by a Raft log (go.etcd.io/raft).
//
// The files form a group, and a lone registrar is a group of one. An entry of the log has entries of the history, which
// each member merges into its file. Expiry and eviction stay local, because they never touch what is open. The leader
// of Raft is the dispatcher of the queue.
//
// # Rules
//
// The name of each rule's test has its number.
//
//	L1  A write is confirmed only when a majority has it on disk. A read sees all
//	    that was confirmed before it, or fails.
//	L2  A group serves only while its leader hears a majority of the registrars
//	    that the cluster should have.
//	L3  A member is a file. One that is new, damaged, copied or out of its time
//	    joins as a new member, and replaces a silent one.
//	L4  A member that the log no longer reaches copies from the leader, and drops
//	    the open entries that the leader lacks.
//	L5  A majority of the registrars founds a group if no group can elect a leader.
//	    If commits may be lost, waiting runs go on hold.
//	L6  A file of another group, or of none, is imported before it joins. The
//	    waiting runs that it adds go on hold, unless no other file has had them. If
//	    its group is a later one, nothing is served until then.
//	L7  Equal copies found a group only while all of them answer. So a copy with an
//	    empty directory never stands in for one that is away with its file.
//
// # Inside
//
// node.go drives Raft, save.go writes its log, and link.go carries messages. write.go takes entries to the leader,
// read.go reads, and leader_term.go serves the queue. plan.go decides about groups and members without I/O; group.go
// and found.go carry that out, and status.go and replication.go describe it.
// copy.go compares and copies files. found.go also recovers the queue from files that have no log yet.
//
// [Store.Serve] starts a goroutine for the group, two that write, and some that answer other registrars. A node has
// two more. [Store.Close] waits for them.
package replica
