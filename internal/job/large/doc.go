// Package large passes the large argument or result of a call between a gateway and a pool while it arrives, so that
// neither node holds it whole. It is for raw bytes of a known size.
//
//	the caller's node                       the pool's node
//
//	does this actor fetch arguments?   →    up to so many bytes
//	the call, with a reference         →    may refuse it, or waits for a worker
//	the argument, in pieces            ←    fetches it when the job has a worker
//	accepts, or declines               ←    announces the result when the worker begins to send it
//	                                   ←    the result, in pieces
//	                                   ←    the end of the call
//
// Where one side cannot take part, such as a Go actor, the value travels whole within the call.
//
// # Rules
//
//	L1  A pool fetches an argument only after it has taken the job. So a job that is refused still has its argument.
//	L2  A slow receiver holds up the sender only for a few seconds in all. After that, the rest waits in memory.
//	L3  A receiver gets the last byte of a value only if all of it has arrived.
//	L4  A slow sender loses its worker when another job waits. A job whose argument has not reached a worker is refused.
//
// value.go and fill.go have the buffer between a sender and a receiver, and carry.go the messages between two nodes.
// Within one node, both sides share the buffer. pace.go says which sender is slow.
package large
