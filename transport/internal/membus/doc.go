// Package membus implements [pubsub.Bus] within one process, for tests and for clusters that need no network.
// A [Memory] stands in for the broker, and has the same limits as a NATS server. It can also drop, repeat, reorder and
// delay messages, reproducibly and in the virtual time of a synctest bubble. Package transport exports its types to
// users.
//
// Start reading at bus.go, which delivers messages when nothing fails. faults.go has the methods that inject faults,
// and path.go applies them to the messages from one bus to another.
package membus
