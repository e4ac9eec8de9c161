// Package store keeps the history of one registrar in a bbolt file: runs, events of cancels, claims of keys,
// kept cancels, and notes of the queue.
//
// A new entry waits in memory until the store's one writer has written it, together with the others that wait. Readers
// see it from the start. Entries with the same id merge by their versions (entry.go), in any order.
//
// format.go describes the file, keywords.go and sorted.go its indexes,
// usage.go what each owner uses, and tally.go the counts of
// batches. find.go and keys.go read, write.go and put.go write, and expire.go removes. clock.go has the time by which entries age.
// pages.go and scrub.go find damage, and salvage.go rescues the rest of a damaged file. disk.go handles a full disk.
// queue.go reads for the queue and for backups, log.go keeps the Raft log, copy.go compares stores, and format1.go
// reads files of format 1. upgrade.go brings decoded entries into today's form.
//
// # Rules
//
//	S1  A write is confirmed only when it is on disk.
//	S2  An entry expires when it has not changed for Config.Age.
//	S3  No limit removes an open run, its request, a note that is not released, or a
//	    kept cancel.
//	S4  No limit removes a claim, or the record of its run, until KeyAge after
//	    the claim and after the end of the run.
//	S5  Keys have a share of the size. Its last part is for owners with few keys.
//	S6  At the size limit, and when the disk is slow, routine ends go first.
//	S7  Then the owner who uses most loses first.
//	S8  An owner loses arguments, results and output before records, and the
//	    record says what it has lost.
//	S9  Open runs and keys never cost the other entries all of their room.
//	S10 What a limit has removed is not copied back.
//	S11 The store never claims to reach back further than it does.
//	S12 Only pages in use count toward the size, also right after a start.
//	S13 A full disk does not stop expiry. If it stays full, the size of the file
//	    is the limit until there is room.
//	S14 bbolt reads no page that has not been checked, so damage causes neither a
//	    crash nor a loop.
//	S15 A file with a damaged structure is set aside, and its readable entries
//	    move to the new one.
//	S16 A damaged or dropped entry counts as lost until it is written again.
//	S17 Entries age by the store's own time. No clock of a node changes that time,
//	    and no large jump of the wall clock does.
//	S18 A short time in which the store was closed counts toward Config.Age, but
//	    never toward KeyAge.
//	S20 A file of format 1 opens whole, even without a state, whatever the
//	    registrar's clock says. Its entries are as old as the clocks of their nodes
//	    said.
//	S21 A run that has begun or ended has no request, and a released note no data.
//	S22 Nothing displaces a staged entry, and the log keeps it until the file
//	    has it.
//	S23 A file that may have lost a transaction or a part of its log is no member.
//	S24 A verdict replaces each open state of its run, and only a true end replaces it.
//	S25 Failed calls have a share of their own (call.go). They remove no other entry, and
//	    no other entry removes them.
//	S26 No limit removes the records and results that an open step needs (needs.go),
//	    except on a full disk. They count as open runs do for S9. What the size limit
//	    has spared is new when the step ends, so that the step can be retried.
//	S27 A withdrawal replaces its run in all lists, counts and keys (withdrawal.go). A later
//	    run with that id replaces both, in any order, and inherits nothing.
package store
