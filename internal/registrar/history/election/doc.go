// Package election lets one registrar at a time change the queue in the embedded stores of all registrars.
//
// It is Multi-Paxos with one slot, on top of the copying of package history. A term has a ballot, and writes in rounds.
// The facts of a round go into the store of each registrar that accepts it. Its decisions go into that store's register,
// which no reader sees. Once a majority has a round, the next one moves its decisions into the stores.
//
// # Rules
//
// The name of each rule's test has its number.
//
//	E1  A registrar promises and accepts only on disk, and only while it has caught
//	    up and can write.
//	E2  It promises and accepts nothing below its promise, and no round before the
//	    last one that it has accepted.
//	E3  It promises nothing to others while it leads or hears a leader. A leader
//	    that resigns is no longer heard.
//	E4  After many terms in a minute, it waits longer for a silent registrar.
//	E5  A registrar with a new file may have forgotten promises. It follows a term
//	    that it has not elected only when it has copied from a leader, and knows
//	    the promises of all others or has outwaited any earlier term.
//	E6  A candidate asks the others first, and promises to itself last. It needs a
//	    majority, and gives way to a registrar that leads.
//	E7  It copies all from those that have promised, and commits the highest of
//	    their registers again.
//	E8  If too few of them remember the last term, it waits for the others. Then it
//	    puts all queued runs on hold, because decisions may be lost. It does not wait
//	    if nobody remembers a term and it has no queued run.
//	E9  A round is committed when a majority has it that includes the leader. A
//	    registrar counts once, also if it restarts.
//	E10 No reader sees a decision before it is committed.
//	E11 A term ends when it lacks a majority for a while, meets a higher ballot,
//	    cannot write, or the number of voters changes.
//	E12 A lone registrar writes facts and decisions at once, and sends nothing.
//	E13 A queued run goes on hold if a registrar lacks it whose history no longer
//	    reaches back to it. It may have ended there.
//	E14 A term counts at least as many voters as the last one, unless an operator
//	    has set their number, or a registrar without --state-dir or --join has
//	    met no other since its start. If it counts fewer, it puts all queued runs
//	    on hold unless a majority of the old number has promised. A registrar that
//	    does not answer is a voter, whatever its release.
//	E15 A term that counts more voters than the last one writes its first round only
//	    when a majority has copied all from its leader.
//
// # Inside
//
// rules.go has the rules, without I/O. member.go answers other registrars, stand.go wins a term, and term.go and
// rounds.go carry it out. A term of several registrars has two goroutines, and a lone one has one. Close waits for them.
package election
