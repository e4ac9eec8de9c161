// Package actorcontext (folder context) implements the protocol between two linked tasks. Most programs need
// only package cluster. This package is for readers who want to understand or change the protocol. It is not
// named context, because that name always means the package of the standard library.
//
// Each side is a pure state machine, without goroutines, clocks, locks or I/O. Its driver
// (internal/actor/driver) reports what the peer sent and what the local task does, and performs the actions
// that the machine returns.
//
// A parent opens a context on an endpoint of another actor; a child runs the endpoint. Both sides use the
// same [Machine] and differ only in the kinds of message that they may send. The tables in state.go define
// the protocol. A transition that they do not list is an error, which names the side at fault.
//
// # Rules
//
//	R1  A context is opened once. Open waits for Started; Call does not, and
//	    carries only its result.
//	R2  Started, Yield, Stop and Return are ordered: numbered from 1 in each
//	    direction. A number seen before is dropped; a gap fails the context.
//	R3  After Stop, a direction carries no more Yields.
//	R4  Exactly one Return or Error ends a context, and the child sends it.
//	R5  Error does not wait for the data before it. It says how many ordered
//	    messages precede it, and those may still be read.
//	R6  Cancel asks the child to end. It is always acknowledged, also when the
//	    context has ended or is unknown.
//	R7  The first cause wins, on each side; later causes are ignored.
//	R8  A canceled child ends with an Error, whatever its endpoint returns: its
//	    own failure if it has one, otherwise the cancel.
//	R9  Absorption. The end of a context is no error for the parent if the parent
//	    has asked for it, the error names the parent as canceller, and it comes
//	    from the child itself. Any other cancel is raised.
//	R10 A parent's own failure is raised unchanged; a failure of the child's own
//	    is joined to it, an acknowledgement never is.
//	R11 A lost link ends the context on the side that notices, as an error.
//	R12 A side that was given credit sends no Yield beyond it. Only Yields cost
//	    credit.
//	R13 Yields end with the Cancel, unless it says that the parent still reads.
//	    Then a child that has started may go on sending them until its Error.
//	    Its Started opens the context even if the Cancel has crossed it.
//
// An Error is a control message and overtakes data, since a failure must interrupt at once. A
// Return is data, since a result comes after the values before it. A control message and a data
// message may therefore arrive in either order, which is why R5 counts. The other control messages
// of a context are Open, Call, Cancel, Ack and Grant.
//
// # Where to look
//
// state.go says who may send what, and when. machine.go says what a message does; its method interrupt decides R7.
// outcome.go says what an end sends, and what the caller gets. link.go decides when a peer is lost. A search for the
// number of a rule finds its tests.
//
// A new kind of message takes these steps:
//
//  1. Add it to the end of the list in message.go, to state.go and machine.go, and its fields to wire.go.
//  2. Run "go test ./context -rewrite", which updates the documents and names what is missing.
//  3. Send and receive it in internal/actor/driver/messages.go.
//  4. Raise the number of the protocol in internal/base/release, because a node fails on a kind that it does not know.
//
// [STATES.md] draws the tables. The tests of a rule name the scenarios that it serves.
//
// [STATES.md]: https://github.com/tandem-actors/tandem/blob/main/context/STATES.md
package actorcontext
