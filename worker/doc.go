// Package worker turns a program into a worker: a process that runs jobs for a pool
// of a node. The node can end it at any time.
//
//	func main() {
//		if err := worker.Serve(worker.Func("resize", resize)); err != nil { // Serve returns when the node no longer needs this process.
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
// [NodeJS] holds. Other languages speak the protocol below; "node worker check" tests such
// a program.
//
// # Protocol
//
// The worker reads frames from descriptor 3 and writes frames to descriptor 4.
// Standard output and standard error are free: the node logs what the worker prints.
//
// A frame is a length of 4 bytes, big-endian, followed by one JSON object of that
// length, at most 16 MiB. The member "frame" is the kind of the frame:
//
//	from the worker
//	  hello    version, endpoints: [{name, streams}]   first and once, when the worker is ready
//	  message  id, value                               if the endpoint streams
//	  result   id, value                               ends the job
//	  error    id, type, message, trace                ends the job
//	  canceled id [trace]                              ends the job, after a cancel
//	  pong                                             answers a ping, also during a job
//	to the worker
//	  call     id, endpoint, arg, job_id, node, caller, caller_id,
//	           traceparent, baggage, deadline_ms, mark
//	  message  id, value; or id, end: true             if the endpoint streams
//	  cancel   id, canceller, reason
//	  ping
//
// A worker has one job at a time. Exactly one frame ends a job: result, error or
// canceled. Both sides ignore frames for a job that is over.
//
// After a cancel, the worker should clean up and end the job. The node then ends the
// worker with everything that it has started, by SIGINT, SIGTERM and SIGKILL as needed.
// A worker stays only if its pool has the setting "keep" and it ended the job in time.
//
// At the end of descriptor 3, the worker must exit at once.
//
// The member id only matches frames to jobs. The members job_id, node, caller and caller_id
// are described at [Info].
//
// The member deadline_ms is how many milliseconds the caller will wait; without it,
// there is no deadline. The member traceparent has the format of W3C Trace Context,
// and baggage that of W3C Baggage. Readers ignore members that they do not know.
//
// Before a job begins, the worker should write the member mark, as a line, to its standard
// error. If the worker dies, the caller's error quotes only what follows that line, so it
// never shows the output of other jobs. Without the line, it quotes nothing.
//
// The environment variable TANDEM_WORKER holds the node's version of the protocol. If
// it is not set, no node has started the program. A worker must not pass the variable
// or the two descriptors on to the programs that it starts.
package worker
