// Package job runs jobs. A job is one piece of work for any actor with a name: a call of a function, a task that
// streams, or a program of a pool. It has an id and an owner, and it runs once at most.
//
// Every entrance uses this package: the HTTP API, MCP, the commands, and the manager of runs. An entrance only decodes
// a request into a [Work], and encodes the output and the [End]:
//
//	j, err := table.Begin(ctx, node, request) // The job has an id and a slot, and can be canceled.
//	defer j.Close()
//	end := j.Run(j.Context(), work)           // It waits for a worker, runs, and has ended.
//
// # States
//
//	request ──▶ waiting ──── a worker is free ───▶ sent ── the actor takes it ──▶ running
//	   │         │  ▲                              │ │                               │
//	   │ no slot │  └─ busy, draining, no endpoint ┘ │ bad argument,                 │ any end
//	   │         │ cancel, timeout, no actor         │ not allowed                   │
//	   ▼         ▼                                   ▼                               ▼
//	ended, and has certainly not begun: it can be sent again              ended, and may have begun
//
// Only a refusal leads back or down from "sent". Any other end, such as a lost link, counts as that of running work.
//
// The id of a job is that of its request. Each attempt is a context with an id of its own, and both ids serve to cancel
// and to explain. A joined command opens contexts in its own name, so lists show its running jobs by their contexts.
//
// # Rules
//
// The name of each rule's test has its number.
//
//	J1  A job goes to another actor or endpoint only after a refusal, which
//	    proves that nothing has run. [IsRefusal] decides that.
//	J2  [End].MayHaveBegun is false only if it is certain that nothing has run.
//	    A refusal that the work passes on from a call of its own does not count.
//	J3  A job does not wait for a pool that has none of its endpoints.
//	J4  After [Job.Stop] has reported the end, the job does not begin.
//	J5  The end of the input never follows a stream of bytes that has broken off.
//
// # Inside
//
// table.go admits jobs, and job.go cancels them. run.go waits for a worker, work.go lists the endpoints that may do
// the job, and attempt.go asks an actor for each. stream.go and input.go connect a task or program with its client.
// watch.go gets what a function prints, and large.go lets a pool reach its large values. end.go says whether a job has
// begun, and code.go why it has failed.
//
// A stack trace shows these steps from HTTP to a worker:
//
//	gateway.serveJob        Table.Begin gives the job its id, owner and slot
//	gateway.decodeAndRun    reads the Work, and answers a repeated Idempotency-Key
//	gateway.runJob, Run     starts the timeout and the heartbeats
//	waitForWorker           waits on this node until a pool has a free worker
//	assignTo, tryEndpoints  asks that pool for each endpoint that may do the work
//	attempt                 opens one context, by callFunction, openTask or openProgram
//	pool.acceptJob, runJob  on the pool's node: checks the caller and the argument
//	pool.schedule           waits until the scheduler assigns a worker
//	pool.callWorker         writes the call to the worker's pipe, and waits for its answer or its death
//
// MCP enters at mcpserver.useTool, and a joined command at remote.runJob. The attempt of a run goes to the manager on
// the worker's node, which calls [RunOn]. The output of a task or a program passes through [Work].Serve.
//
// Package pool is the other end of a job, and package runs keeps jobs whose client may leave.
package job
