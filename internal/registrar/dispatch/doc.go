// Package dispatch serves the queue of runs that registrars keep. Package queue has its protocol.
//
// A queued run is an entry of the history that no node has yet. One registrar at a time holds a [LeaderTerm] of the
// [Store], and is the dispatcher. It works in rounds: it takes the requests that have arrived, changes entries, commits
// them all at once, and only then answers. If anything fails, it drops all that it knows, and the next term reads the
// store again.
//
// Each step of a run raises its version, the field Moves, so the later step wins in every store:
//
//	                     +1                     +2
//	added ──▶ waiting ──────────▶ assigned ──────────▶ running, or over: as its node reports
//	            │  ▲              │   +1: a cancel is noted
//	         +1 │  └──────────────┘
//	            ▼   +3: its node returns it; with a noted cancel, it is over
//	           over
//
// A run that is retried waits again, as if its node had returned it. One that bypasses the queue is added as assigned.
//
// A run passes through these functions. The Manager, the reserver and the consumer are in internal/job/runs/manager.
//
//	start.queue, Starter.QueueJob    send it from a gateway; the run has its id, so a start in doubt can be repeated
//	add, commit                      store the run with its key, or answer a repeat with the earlier run
//	announce                         tells the nodes with actors of that name that runs could begin
//	Manager.receiveNotice            gets that offer on a node, and consumer.notify starts a reserver
//	reserver.run, consumer.exchange  reserve a worker on a node, and then ask for a run
//	take, assign                     choose the next run of the subqueue, and assign it to that node
//	consumer.startAssigned           notes the run on disk, gives its pool the deadlines, and does the job
//	consumer.addEnd, applyFacts      commit the end in the node's next exchange, which can bring the next run
//	watchTable.serve                 tells the nodes that wait for the end; queue.Client.AwaitEnd gets it there
//
// Only its node or that node's successor returns an assigned run, and only if the work has not begun. So no attempt
// begins twice. After a restore, some failovers of a database or the loss of most files, a waiting run may have run
// already. It then goes on hold. A store cannot tell that it has returned to a snapshot. So each assignment has the
// position of its commit, which the node remembers and shows to later dispatchers.
//
// A lease counts on the node from the sending of a renewal, and here from its arrival. So the job is dead before its
// run is lost, and no two clocks are compared.
//
// # Rules
//
// The name of each rule's test has its number. Package order has the rules of priorities, groups and batches, and package
// internal/run those by which a run is stored (W1 to W12).
//
//	Q1  A start is answered only when its whole request is committed. No limit
//	    removes it: when the queue is full, the start is refused. An id or a key starts
//	    one run: both are in that commit, and a repeat gets that run.
//	Q2  A run stops waiting by one commit, which assigns it to a node or ends it.
//	Q3  An assigned run waits again only if its node returns it, or by Q14 or Q30.
//	    If that node dies, the run is lost.
//	Q4  A node has no more runs than workers, counting those whose end is not
//	    committed, except by Q34.
//	Q5  A run that was canceled on its way to a node ends if the node returns it.
//	Q6  The cancel of a batch also ends the runs that are added while it lasts.
//	Q7  A run from a backup is on hold until it is released, also if its node
//	    returns it, or it is retried.
//	Q8  The next run of a group begins only when the processes of the last one are
//	    gone. A new term delays only the groups for which the store does not show that.
//	Q9  The request of a run is removed when its last attempt begins, or the run ends.
//	    It stays until the end if it is large, or the run may wait again. The requests of
//	    assigned runs count as at most half of the room, however large they are.
//	Q10 A run is accepted only for a name that the cluster has had, or that an
//	    operator has declared. It waits for an actor that takes it, and fails only
//	    if none has ever had its endpoint, and no Go actor that may have it is away.
//	Q11 A run is lost when package detector says so, whether it was queued or not. A
//	    renewal is confirmed only while the term lasts, and never for a run that is over.
//	Q12 A run whose node has been silent for 15 minutes does not count for the limit
//	    of its batch. It still occupies its group.
//	Q13 An assignment has the limits that its node enforces, and no others. A run whose
//	    client has asked for a lease goes only to an actor that enforces it.
//	Q14 One commit stores the end of an attempt as final, or lets the run wait again. A
//	    lost attempt is retried only if its work is known to be gone. The run keeps its
//	    position in its group, and prefers another node.
//	Q15 No attempt follows a cancel.
//	Q16 No run begins before it is due, and no first attempt after it has expired.
//	    Without an expiry, it waits for a worker for ever.
//	Q17 An owner has at most one open run with a unique text, except by Q31. A second
//	    start gets it, unless its cancel is stored. A start of another actor or endpoint
//	    is refused instead.
//	Q18 The cancel of a tree reaches all descendants, and the tree takes no new run. The
//	    jobs that the cancel of a batch or an owner has met start no run either.
//	Q19 A run that waits for a run, a batch or a tree begins after its success, and is
//	    otherwise canceled, unless any end will do. A cycle is refused.
//	Q20 A stored run has all its options, in whatever form it was stored. If it has lost
//	    its plan, the run fails.
//	Q21 The cause of a wait is known, or left out. It names no work of another owner, and
//	    takes no read of the store and no commit.
//	Q22 A tree shares the existing runs that its starts have got. Its end and outcome
//	    include their trees, but its cancel spares them. That never causes a deadlock
//	    of waiting runs, or of jobs that wait for trees: in a cycle, one of them goes on
//	    when all else has ended. A batch shares those that are open, without their trees.
//	Q23 If a node has seen a position that the store has lost, all open runs go on hold
//	    before another is assigned. No position from before a hold causes a second one,
//	    and none from a copy of the store that was restored in another place.
//	Q24 After a start of all registrars, no run is assigned until the nodes have shown
//	    their positions, or have had some seconds to do so.
//	Q25 The runs of entities share the queue of their kind, and keep their own names.
//	Q26 A list ends when all of its runs have. The first in it that has not succeeded
//	    decides its outcome.
//	Q27 The cancel of a chain reaches all that follows a step or descends from it, and all
//	    that a step still waits for. No step begins after it, even if any end would do.
//	Q28 A run that does not fit the code of an actor returns without an attempt. That code
//	    gets it again only when no other code may take it, and then fails it. Code that
//	    has gone or is cordoned counts for five minutes, also in a new term, and so does
//	    a pool that loads. Two actors with the same hash answer for all that have it.
//	Q29 A deploy wait puts off that failure, and admits an unknown function. It counts from
//	    the first mismatch, or from when all actors have refused an endpoint that none
//	    has had. It never hastens a failure, and lasts at least five minutes into a new
//	    term. Meanwhile, the run of an entity asks that entity again, ever less often.
//	Q30 A run whose job snoozes waits again. By default, so does queued work after each
//	    drain and, if it has no retries, after three losses; see package runopt. None of
//	    these uses up a retry or prolongs later pauses, and a cancel prevents them all.
//	Q31 A start that is unique while it waits gets only a run that no node has. No start
//	    gets a canceled or overdue one, or that of a silent node. The new run then follows
//	    the holder of the text, and begins when the last attempt of that is gone.
//	Q32 A run whose id does not tell when it was queued gets a sort id that does. That
//	    gives it its position and its age, in the queue and in lists.
//	Q33 A request with a reach, which the job of an app's owner sends, replaces only runs
//	    of those actors, and lists and changes only their schedules.
//	Q34 A node may prefetch the next runs of a subqueue, if their function or pool asks
//	    for it. Free workers are served first.
//	Q35 Prefetched runs are recalled for a higher priority, for a pause or a limit of
//	    their batch, for the cancel of their owner, and when the queue has none of their
//	    kind left for other actors.
//	Q36 A run is accepted only if all servers have its MinRelease. An older dispatcher
//	    does not start it, and keeps its options and its position in its group. A cancel
//	    or its expiry still ends it.
//	Q37 A result that is too large for its record is stored in pieces, unless the store has
//	    its run on another node or in a later attempt. The large request of a run that has not
//	    succeeded becomes the pieces of its arguments, without variables and input, unless
//	    the run is private.
//	Q38  The commit of a final end tells the nodes that wait for it. They get the end only
//	     if it is the whole report of the run's node. Others are sent to that node.
//	Q39 A joined machine queues a run or cancels a tree as a login only with the proof of an
//	    open job of that login, and declares none of its schedules. Without a proof, another
//	    cancel names the login as unverified. That also holds if a server passes it on.
//	    The sender is the node in the subject of the request, which the broker checks.
//
// Schedules have these rules:
//
//	S1  A tick fires once: its run and the new state of its schedule are one commit.
//	S2  Of the ticks that an outage or a full queue has delayed, one is made up.
//	S3  The runs of a schedule form a group. While the last one is open, a tick is
//	    skipped, or replaces it, or waits unless another does.
//	S4  The cancel of an owner's work pauses that owner's schedules. No tick of a
//	    pause is made up. The canceled jobs can add, resume or run no schedule.
//	S5  A declared schedule stays as it is while a live node declares it so, or no
//	    node has its pool.
//	S6  The run for a tick from before a hold is on hold. It does not make the next tick
//	    be skipped.
//	S7  A schedule counts its failed runs since the last success, each once, also if
//	    they end between two leader terms. A canceled run changes nothing.
//	S8  A declared schedule has one owner at a time, and moves to another with its pause
//	    and its past ticks. Its runs do not overlap meanwhile. It leaves app:POOL as soon
//	    as a live node names an owner, despite S5.
//	S9  Between its ticks, a schedule causes no read, no write and no periodic check.
//	S10 The cancel of an owner's work is confirmed only when all its pauses are stored.
//	S11 If a schedule has a unique text, S3 takes any open run with that text for its last
//	    one, despite S6, unless that is canceled. Only the runs that it has queued count
//	    for S7. While a run of another function has the text, the tick stays due.
//
// # Inside
//
// dispatcher.go receives requests and seeks leadership. loop.go has the steps of a round, round.go its transaction, and
// maintenance.go the periodic work.
//
// queueState, in state.go, moves runs through their lives. add.go accepts them, wake.go makes them due, exchange.go
// gives them to nodes, facts.go applies what nodes report, and attempt.go ends attempts. direct.go has the runs that
// bypass the queue. end.go and tree_requests.go cancel runs, and stored_cancels.go reads earlier forms of cancels.
// hold_begin.go puts them on hold, and hold.go releases them. status*.go and why.go describe the queue.
// names.go checks the names that machines use.
// adds.go splits a message with several starts. chain.go finds the steps of a chain.
// entities.go has what differs for the runs of entities.
// deploy.go finds code that fits a run.
// later.go has the runs that need a later release. group_pause.go pauses groups that may have lost a run.
// Each other subject has a type that owns its state:
//
//	keyTable         keys.go        idempotency keys, and repeats of a start
//	uniques          unique.go      the open run of each unique text, and its follower
//	usage            room.go        how full the queue is
//	partTable        parts.go       the pieces of large requests
//	conversionTable  content_convert.go  requests that become arguments; content.go stores and serves pieces
//	poolTable        pools*.go      what pools have declared, and which actors are alive
//	offerTable       offer.go       which actors know of ready runs, and which refuse them
//	codeTable        deploy_codes.go  which code the actors run, and have lately run
//	prefetchTable    node_prefetch.go  the runs that wait at nodes for workers
//	batchTable       batches.go     pauses, limits and sizes of batches
//	readerTable      await.go       clients that wait for a run to begin; unattended.go notices when they leave
//	watchTable       watch.go       nodes that wait for runs to end
//	alarmTable       alarms.go      delays and expiries
//	waitTable        waits*.go      runs that wait for a run, a batch or a tree, and cycles among them
//	treeTable        tree.go        the ancestors of new runs; link.go stores which runs trees and batches share
//	markerTable      marker.go      the cancels that forbid new runs
//	assignmentTable  assignment.go  the runs that nodes have, and their cancels
//	contactTable     contacts.go    when nodes with runs were last heard, and which are silent
//	lossMonitor      loss.go        leases, and the checkpoints of the failure detector
//	retryTable       retry.go       what the next attempt of a run needs; requeue.go has snoozes and drains
//	scheduleTable    schedule*.go   schedules, their ticks, and the pools that declare them
//	bulkTable        bulk.go        changes of more runs than fit into a round
//	prefetchCache    prefetch.go    the runs that nodes will take next
//	timeline         timeline.go    which commits the store has, and its latest hold
//	witnessTable     witnesses.go   which nodes have shown their positions, and their sessions
//
// [Start] starts one goroutine, for which [Dispatcher.Close] waits.
package dispatch
