// Package quiet passes messages on without waking threads that have nothing to do. On a virtual machine,
// such threads take half of the processor time of a call. Go wakes them on two occasions.
//
// # Handing over
//
// When a goroutine wakes another, Go also wakes a second thread, in case both have work. The reader of a
// connection has none: it hands a message over and waits for the next. But Go wakes no thread for a
// goroutine that waits for a file. The thread that runs out of work polls the files, and continues with
// that goroutine. So a goroutine on a [Seat] waits for an eventfd.
//
// This has a price. While the one thread works, no other polls the network, for up to 20 ms. And in a
// busy process, no thread runs out of work. So a seat is used only while it saves more time than it
// costs; account.go has the rule.
//
// # System calls
//
// The first system call of an idle process wakes the runtime's monitor (sysmon), in case the call
// blocks. [Read] and [Write] are for descriptors that never block, and let it sleep. The monitor also
// preempts goroutines, so they make sure that it sleeps no longer than 10 ms.
//
// Both work only on Linux. Elsewhere seats stay closed, and system calls are ordinary ones.
package quiet
