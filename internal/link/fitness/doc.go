// Package fitness decides whether a server can serve, and tells the rest of its process and its nodes. A server is a
// registrar with its broker.
//
// A server has trouble if its disk fails or hangs, if it cannot use the store, or if it does not reach the dispatcher.
// Brokers forward a message only once, so one cut link also keeps the nodes at its two ends apart. One end then has
// trouble, and never the dispatcher.
//
// A server that is cut off cannot tell that from the death of all others, and calls must go on in that case. So trouble
// alone sends nobody away. The server warns its nodes, and each moves when it has found a server that works. The server
// is not ready only if its disk has failed, or if a server or a node says that another one works. While it
// is linked to such a server, it also leaves lookups and queries to that one.
//
// judge.go and warner.go decide, without I/O. disk.go probes the disk, state.go shares the verdict, and wire.go has the
// messages. Package daemon drives the judge, and package transport moves the nodes.
package fitness
