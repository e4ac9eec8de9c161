// Package postgres keeps the history, the keys and the queue of all registrars in one PostgreSQL database.
//
// Each entry is a row. Its encoding says what it is, and the other columns serve the indexes and people. A registrar
// merges entries in Go, and writes the result only if the row is still as it has read it.
//
// # Rules
//
// The name of each rule's test has its number.
//
//	P1  Entries merge as in package store, in any order and from several registrars at once.
//	P2  A read sees what this registrar has put before it, or fails.
//	P3  Entries wait in a bounded buffer while the database is down. Only a commit confirms them.
//	P4  Of the claims of one key, one holds.
//	P5  A leader term writes only while the database names it. Each write is one message, so a frozen registrar holds no
//	    locks. A PostgreSQL session that holds some nevertheless is ended.
//	P6  The limits on age and size remove no open run, kept cancel, note or held key, and nothing that an open step
//	    needs. In a full history, that is new when the step fails. The database's clock decides.
//	P7  Tables of another cluster or realm are not used, nor those that need a later release. Stateless copies
//	    share theirs with no other registrar.
//	P8  If the database may lack a commit of a leader term, all open runs are restored ones before the next commit.
//	P9  An import or a migration is one transaction. A large table gets new indexes afterwards (indexes.go).
//	P10 A connection uses the present password, shows it in no error, and leaves nothing behind at a pooler.
//	P11 A migration outwaits an autovacuum, and names other sessions that block it. Meanwhile it holds up no registrar
//	    that serves, and its own is not ready.
//	P12 An idle stateless copy that does not lead needs one connection. A busy one goes on if the database refuses more.
//	P13 The tables pass to a higher number of the protocol only while no registrar uses them, and never go back.
//
// # Inside
//
// address.go, url.go, follow.go and executor.go connect, and status.go watches the database. schema.go reads the version of
// the tables, migration.go raises it, and blockers.go names what is in its way. cluster.go
// checks whose the database is, and continuity.go whether it has gone back in time. row.go and arrays.go encode entries, save.go merges them,
// and write.go empties the outbox. find.go reads, leader_term.go serves the queue and keys.go its keys, prune.go
// applies the limits, and transfer.go has backups and imports. copies.go lists the stateless copies, and
// copies_pool.go saves their connections.
// voter.go has the row that says which copy without state votes on leases.
//
// [Open] starts a goroutine for each of: watching, following the URL, writing, pruning and indexing.
// [Store.Close] waits for them. A leader term has one more, which renews it.
package postgres
