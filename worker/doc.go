// Package worker turns a Go program into a worker: a process that runs jobs for a pool
// of a node, and that the node can end at any time. Use it for work that may crash, leak
// or ignore its context, such as calls into C. Other Go code can be an actor of package
// cluster and does not need this package.
//
//	func main() {
//		// Serve returns when the node no longer needs this process.
//		if err := worker.Serve(worker.Func("resize", resize)); err != nil {
//			log.Fatal(err)
//		}
//	}
//
// With these settings a node runs the program as the actor "images":
//
//	pools:
//	  images:
//	    command: [./images]
//	    dir: . # relative to the settings file
//
// For Python there is worker.py, which [Python] holds, and for Node.js worker.cjs, which
// [NodeJS] holds. Other languages speak the protocol below; "tandem worker check" tests such
// a program. "go generate" assembles worker.py from the modules in the directory python.
//
// # Protocol
//
// The worker reads frames from descriptor 3 and writes frames to descriptor 4.
// Standard output and standard error are free: the node logs what the worker prints, and
// gives it to the job. A worker should flush both before it ends a job.
//
// A frame is a length of 4 bytes, big-endian, followed by one JSON object of that
// length, at most 16 MiB. The member "frame" is the kind of the frame:
//
//	from the worker
//	  hello    version, endpoints: [{name, streams}]   first and once, when the worker is ready
//	  message  id, value                               if the endpoint streams
//	  result   id, value                               ends the job
//	  error    id, type, message, trace [code] [done]  ends the job
//	  canceled id [trace] [safe]                       ends the job, after a cancel
//	  pong                                             answers a ping, also during a job
//	  retire   reason [id]                             asks the node to replace the worker
//	to the worker
//	  call     id, endpoint, arg, job_id, node, caller, caller_id,
//	           token, traceparent, tracestate, baggage, deadline_ms, mark
//	  message  id, value; or id, end: true             if the endpoint streams
//	  cancel   id, canceller, reason, grace_ms
//	  ping
//
// By default, a worker has one job at a time. Exactly one frame ends a job:
// result, error or canceled. Both sides ignore frames for a job that is over.
//
// After a cancel, the worker should clean up and end the job within grace_ms
// milliseconds. The node then ends the worker with everything that it has started, by
// SIGINT, SIGTERM and SIGKILL as needed. A worker that has ended the job in time stays
// if it has the feature "clean" and the job has left nothing running, or if its pool has
// the setting "keep".
//
// A cancel may leave a worker broken, so the node replaces a worker whose first job after
// one fails with an unusual type of error. With safe: true, the worker says that the cancel
// has reached the job only where its code expects one, such as at an await. It then takes
// three failures in a row.
//
// An error with the code "bad_request" is the caller's fault. It says nothing about the
// health of the worker, and a gateway answers with status 422. An error with the code
// "expected" says nothing about the worker either, but is a failure like any other.
//
// An error with done: true says that the work has succeeded, and that something has failed
// after it, such as encoding the result. Its run is not retried. An error with late: true says that deadline_ms had
// passed, and counts as the timeout. A frame canceled may have the type and the message of
// an error with which the job has answered its cancel. An error with interrupted: true
// passes on a problem of a gateway that has this member, so its run is repeated as after a loss.
//
// A worker that has caught SIGTERM or SIGINT should send errors in place of results, because
// its jobs may have returned early, and should retire.
//
// A worker may send retire at any time after hello. It then gets no new jobs, except
// those already on their way, and is replaced when its jobs have ended. With the id of a
// canceled job that it has not ended yet, it says that this cancel has broken it. Its other
// jobs then get only the pool's drain_timeout.
//
// A hello may have the member lost_after, which maps names of endpoints to the leases of
// their runs, like "15m" or "never"; see [Endpoint.WithLostAfter].
//
// At the end of descriptor 3, the worker must exit at once.
//
// The member id only matches frames to jobs. The members job_id, node, caller and caller_id
// are described at [Info].
//
// A call has the member token if the pool has the setting "calls". The job sends it as
// "Authorization: Bearer TOKEN" to the gateway whose URL is in the environment variable
// TANDEM_JOB_GATEWAY. The token is valid until the job ends, and must not be logged.
//
// The member deadline_ms is how many milliseconds the caller will wait; without it,
// there is no deadline. The members traceparent and tracestate have the format of W3C Trace Context,
// and baggage that of W3C Baggage. Readers ignore members that they do not know.
//
// Before a job begins, the worker should write the member mark, as a line, to its standard
// error. If the worker dies, the caller's error quotes only what follows that line, so it
// never shows the output of other jobs. Without the line, it quotes nothing.
// Before it ends a canceled job, the worker may write that line again. The node then knows
// that it has read all of the job's standard error, and does not wait for more.
//
// The environment variable TANDEM_WORKER holds the node's version of the protocol. If
// it is not set, no node has started the program. A worker must not pass the variable
// or the two descriptors on to the programs that it starts.
// In a container, descriptor 47 may be a lock of the node. A worker should leave it open.
// TANDEM_WORKER_SLOT holds the worker's slot in its pool, counted from 0. In a pool
// with per_key, the worker also gets [EnvKey], [EnvKeyOwner] and [EnvFence].
//
// # Launchers
//
// Launchers such as npm and tsx keep descriptors 3 and 4 open, but do not pass them on. On
// Linux, a worker may then open /proc/PID/fd/3 and 4, as worker.cjs does. It goes through its
// ancestors while they have TANDEM_WORKER, and takes the outermost one that has both pipes.
//
// The sticky bit in the mode of the first pipe says that the pipes already have a worker, and
// no other process may use them. The node sets it after hello. A worker may set it earlier.
//
// # Features
//
// The member features of hello lists the optional parts of the protocol that the worker
// supports. Nodes ignore features that they do not know.
//
// "numbers": The worker gets numbers such as 10000000000000000E0 as they were written. With
// E0 after 16 or more digits, JavaScript marks a number that is no BigInt. Other workers
// get the digits alone.
//
// "floats": The worker gets a whole float from Go as 10.0, also where it expects an integer.
// A worker with neither this feature nor "numbers" gets 10.
//
// "tags": The worker tags all text that it prints itself; see "Output of jobs".
//
// "owners": Once a job has run beside a job of another owner, the worker gives its ID only to
// text of the handler, and of code that this handler alone awaits. Other threads, tasks and timers
// may serve both jobs. The owner is the member caller up to its first slash. Until the worker
// has had two owners that do not begin with "app:", the jobs of such apps keep their usual tags.
//
// "ping": The node may ping the worker while it is idle, and replaces it if it does not
// answer. So the answer should come from the part of the program that takes jobs.
//
// "signal": Just before a cancel frame, the node may send SIGURG to the worker's process
// group. That helps a worker that is slow to read frames while a job computes.
//
// "concurrent": The worker runs as many jobs at once as the environment variable
// TANDEM_WORKER_CONCURRENCY says. Each frame that ends a job then has the member others:
// the ids of the child processes that belong to other jobs. If the job is canceled, even
// after that frame, the node takes any other process that began after the job did for a
// leftover of the job. [Serve] cannot tell whose children are whose, and sends no others.
//
// "clean": Each frame that ends a job has clean: true if the job has left no thread or
// task running in the worker. The node itself looks for processes. The frame canceled may
// also have left, which names such a thread or task for the node's log, and helpers: the ids
// of child processes that serve the whole worker, and are no leftovers of the job.
//
// "settle": If the worker runs several jobs at once, and a job that gets a cancel ends or
// has ended without being clean, the worker reports when the job has become clean. The node
// waits for that, and keeps the worker:
//
//	clean    id, others, helpers                       from the worker
//
// "flow": If a call has the member window, the job has flow control. Each side starts
// with that many bytes of credit and may send messages while its credit is above 0. A
// message costs the length of its JSON plus its raw bytes; the end of the input is free.
// The receiver returns the cost of the messages that it has consumed, at the latest when
// that is half a window:
//
//	credit   id, credit                                in both directions
//
// So both sides can always read their descriptor, and a slow reader stalls only its own
// job. A canceled job stops waiting for credit.
//
// "binary": If a call has the member max_bytes, the job may use binary frames. A call,
// message or result with the member bytes has no arg or value. Instead, that many raw
// bytes follow the JSON, at most max_bytes. JSON frames may then be as long as 4/3 of
// max_bytes plus 64 KiB, so that the same bytes also fit as base64. To save the work
// of escaping a long string, a worker may send a message or result with the member text:
// that many bytes of UTF-8 follow the JSON, and are the value.
//
// "parts": A worker with "binary" may get a large argument in binary frames before its call.
// Frames of other jobs may come between them:
//
//	part     id, endpoint, arg_size, plain, bytes; or id, end: true
//
// After arg_size bytes, the call comes with that member, and without arg or bytes. If a part
// with end comes instead, the argument has broken off. The worker drops it, and sends nothing.
//
// A call may have the members format and plain. Only the apps of the Python package need them.
// format is "plain", "go" if null in the argument may be an empty collection, a text that begins
// with "go-" if it is stored with durations in nanoseconds, or "tandem-values" if the argument has their tags
// and the caller reads those.
// With plain, raw bytes are none of their packed values, however they begin.
//
// # Output of jobs
//
// If a worker runs several jobs at once, the node cannot tell whose output it reads. It marks
// such output as the worker's. To say whose it is, a worker writes a tag before the text:
//
//	SECRET>ID LENGTH\n
//
// SECRET is the value of the environment variable TANDEM_WORKER_OUTPUT, ID is the member id
// of the call, and LENGTH bytes of text follow. The tag and its text must be one write of at
// most PIPE_BUF bytes, so that no other process writes between them. The node removes tags.
// Text with the ID 0, or with that of a job that is over, is the worker's.
//
// If a worker runs one job at a time, that job gets the text without a tag. But once the worker
// has had jobs of two owners, a job gets only text with its own ID. Without the feature "owners",
// even that ends when a job of another owner runs beside it.
//
// A worker must write no tags without that variable, and must not pass it on. Nor should it
// write them to a descriptor that a launcher has redirected. The node's pipes have the
// inodes that TANDEM_WORKER_PIPES lists, with commas between them.
//
// # Forked workers
//
// In a pool with the setting fork, the node starts the program with TANDEM_WORKER_FORK=1, and
// descriptor 3 is a Unix socket. The program loads, and is then the parent of the workers:
//
//	hello    version, features: ["fork"]               from the parent, if it can fork
//	error    message                                   from the parent, if it cannot
//	fork     env, dir, shim                            to the parent
//
// Seven descriptors come with the length of a fork frame. The parent forks a child, which it
// must reap. The child starts a Unix session, takes the first two as its standard output and error,
// and forks the worker. It then executes the sixth, with the command line shim, and with the
// fifth, third and fourth as descriptors 3 to 5. So each worker gets its own shim.
//
// The worker takes the third and fourth as descriptors 3 and 4, and waits for a byte on the
// seventh. Without one, it exits. It closes all seven, sets the variables in env, removes those
// that are null, and enters dir unless that is empty. Then it says hello like any other worker.
//
// At the end of descriptor 3, the parent waits for its children, cleans up, and exits.
//
// # Background work
//
// The environment variable TANDEM_WORKER_FEATURES is always "background,requeue", for workers that check it.
//
//	hello    defaults: {ENDPOINT: {retries, retry_on, retry_delay, timeout, requeue_on_drain}},
//	         schedules: [{endpoint, cron, timezone, overlap, unique, expires}]
//	call     attempt, retries, tick_ms, after: {id, state, canceller, reason}
//	error    no_retry: true; or retry_ms; or snooze: true, with the delay in retry_ms
//	progress id, value: {done, total, text}            from the worker, during a job
//
// [Defaults], [Schedule], [Job], [NoRetry], [Retry], [Snooze] and [Progress] describe these members.
// An endpoint has at most one schedule. An error with one of the two codes is not retried.
//
// The defaults of an endpoint may have at_least_once or at_most_once: true. A worker sends only what its user has set,
// because retries: 0 means at_most_once. With the feature "repeats", it says that it also sends 0 and false.
//
// The defaults of an endpoint may also have prefetch: true or false.
//
// # Deploys
//
//	hello    defaults: {ENDPOINT: {deploy_wait}}, code_hash
//	call     may_move: true                            if a mismatch returns the run to the queue
//	call     strict: true                              if the run has a deploy wait
//	error    mismatch: true
//
// With mismatch, a worker says that the job does not fit its code, and promises that the work
// has not begun. A queued run then goes to other machines, and at last once more to one that has
// said so, where the error counts. With strict, a worker that would ignore unknown members of the
// argument should report a mismatch instead, unless they have zero values. [Serve] does so in every call.
//
// code_hash is an optional text of up to 64 bytes, which must change whenever the worker may take
// other arguments. After two machines with one hash have refused a run, the others with it are skipped.
//
// # Results of earlier work
//
// A call with after also has after_url and after_token. While the job runs, a GET of that URL
// with the header "Authorization: Bearer TOKEN" answers with lines of JSON:
//
//	{id, actor, endpoint, state, result}   a run that has succeeded
//	{id, actor, endpoint, state, problem}  the first error, as a problem of the HTTP API
//	{end: true, problem}                   the last line; with a problem if reading has failed
//
// The query parameter part is "results", which is the default, "result" or "error"; see
// [Results], [Result] and [AfterErr]. It may also be the id of one of those runs.
// Results are plain JSON. With the header "X-Tandem-Reads: tandem-values", they
// come as they are stored, and the member format of a line says how that is, if it is known.
// A node that cannot open the port sends after_problem instead, a text that says why.
package worker
