// Package wire is the protocol between nodes and registrars: its messages, the subjects on which they travel, and
// the limits on which both sides must agree. "Rule N" refers to the rules in the comment of package discovery.
//
// Start at [Message] in message.go, and then read log.go.
//
//	message.go    the kinds of messages; how they are encoded and validated
//	log.go        the log of one instance: operations, heads and snapshots
//	diff.go       how a node and a registrar compare the actors of a name
//	subjects.go   the subjects of a realm
//	limits.go     limits and timeouts
//	members.go    how registrars and ring members are described
//	bus.go        the interfaces for I/O: Bus and Store
//	requester.go  requests and probes, with retries
//
// Only the last two files deal with I/O or the clock. The core of a registrar may use all others.
//
// To add a kind of message, add a constant to message.go and validate its fields in Message.check. Then handle it
// in server/core_handle.go for registrars, or in discovery.Client.serve for nodes. The linter lists every switch
// that lacks it. Older releases ignore unknown kinds and fields, so the version does not change.
//
// [Entry], [Why], [Member], [Bus] and [Store] are public through aliases in package discovery. An exported method
// or field that you add to one of them is public too.
package wire
