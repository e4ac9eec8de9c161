// Package pool runs the jobs of an actor in worker processes. Workers are programs in
// any language. A job can be ended at any time, with every process that it started.
//
// Workers declare endpoints, and the pool offers them, so any node calls a Python
// function as it calls an actor in Go:
//
//	p, err := pool.Start(ctx, pool.Config{Command: []string{"python3", "images.py"}}, log)
//	_, err = node.Spawn(ctx, "images", p.Endpoints()...)
//
//	const Resize = cluster.Func[Job, Result]("resize") // on any other node
//	result, err := Resize.Call(ctx, images, job)
//
// Workers read and write frames on descriptors 3 and 4, so whatever they print is their
// log. Values are sent to them as JSON: integers stay integers, and fields of structs are
// named by their json tags. A value that is a []byte is sent raw to workers that take that;
// other bytes become base64. An endpoint that streams is a
// [cluster.Task] without a first value.
//
// # Jobs
//
// Each worker runs one job at a time, or [Config].Concurrency. A job waits until a worker has room, and has started
// when it gets one. If too many jobs wait, it fails with [cluster.ErrBusy]. Jobs that come by [cluster.Node.Spread]
// wait at their callers, for all pools of the same name; package spread explains how.
//
// A job that waits for work of its own pool lends its seat, and a further worker starts (loans.go).
//
// When a worker dies, its jobs fail with an [*ExitError]. No job is run twice: the pool cannot know whether that
// would do harm.
//
// A worker is also replaced if its pipe ends or has an invalid frame, or if it supports pings and does not answer one.
// By default only idle workers get pings: after 5 s of silence, with 10 s to answer.
//
// # Canceled jobs
//
// When the caller cancels a waiting job, or is gone, the job never starts. If the job runs, its worker learns who
// canceled it and why. The worker stays if it answers in time and the job has left no thread or process behind; see
// [Config].Keep. Otherwise the worker is interrupted, terminated and killed, as far as that is needed, with all its
// processes. Only then does the call return, and a new worker start.
//
// A worker that runs other jobs drains first. Those that outlast [Config].DrainTimeout fail with a [*ReplacedError].
// A worker that has stayed is replaced if its next jobs fail, because the cancel may have broken it. That does
// not apply to the worker of a key.
//
// # Deadlines of runs
//
// The job of a run has a timeout, and may have a lease; see [Guard] (guard.go, expiry.go).
//
//   - D1. The job begins only when its shim has the deadline or a slightly earlier one, and never after the deadline.
//   - D2. The job is canceled before that deadline. If it ends in time, its worker and other jobs go on.
//   - D3. At the deadline, the shim kills the program or the whole worker, also while this process is frozen.
//   - D4. A job that has finished by then keeps its result, and its worker lives. The shim cannot see the answers of
//     HTTP and MCP servers, nor one that waits behind a full pipe. After a freeze of more than ten minutes, it may also
//     have killed an idle worker; see [process.Tree.AddLoneDeadline].
//   - D5. A lease that has ended is never extended.
//   - D6. An HTTP server does not confirm that it has ended a request. So it is replaced when a lease ends, because
//     other work may begin instead of that run. After a timeout it stays, as after any cancel.
//
// # Rights and owners
//
// [Config] can take rights away from jobs (rights.go), and say who may use the pool (owner.go).
// Package spread lets owners take turns.
//
// # A worker for each key
//
// A [Keyed] is a kind of entities (keyed.go). Each entity has a Pool with one worker, which is never replaced (key.go).
//
// # Inside
//
// Package scheduler makes all decisions and does no I/O. Pool carries them out. entrance.go has the endpoints, and
// queue.go lets callers wait. launch.go starts a worker, reader.go reads its frames, and proc.go follows it to its end.
// job.go runs a job, stream.go passes on its messages, and cancel.go ends it. reload.go changes the settings.
// program.go runs programs without a protocol, whose callers get text (lines.go) or bytes (bytes.go). These may also
// pass variables and files (accept.go, files.go), for which the disk may have no room (storage.go). Package output
// reads what programs print, and printed.go gives that to jobs. Package process ends the processes. meter.go reports
// metrics, and usage.go what waits and runs. http.go and mcp.go start servers, for which packages httpworker and
// mcpworker speak the protocol.
//
// A worker may be forked from a parent (fork.go). Tags in its pipes say to which job its output belongs.
//
// # Limits
//
//	workers                            one per core (workers) if memory allows
//	jobs that wait                     64 (queue); then ErrBusy, or status 429 from a gateway
//	buffered messages of a job         256 KiB and one message, in each direction; then the sender waits
//	a worker's start                   a minute (start_timeout); then it has failed
//	the end of a canceled worker       1 s to end when told, 600 ms after SIGINT, 1 s after SIGTERM,
//	                                   2 s after SIGKILL (ladder); survivors are logged
//	failures of workers in a row       a pause before the next start, from 100 ms, doubling to 30 s;
//	                                   after three, jobs fail at once while no worker runs
//	a value between pool and worker    MaxMessage, or 16 MiB as JSON for workers without the feature
//	                                   binary; a larger one fails the job
//	a line of a program (lines)        1 MiB; a longer one fails the job, but not that of an Exec
package pool
