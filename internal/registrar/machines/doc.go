// Package machines is what the registrar of a server does about the machines that have joined. Package enroll has their
// keys.
//
// # Rules
//
// The name of each rule's test has its number.
//
//	M1  A machine asks about work only by a whole id, and manages neither the queue
//	    nor schedules, except by M8. A question whose sender is unknown gets no answer.
//	    The sender of a request to the queue is the one in its subject, which the broker checks.
//	M2  A machine has a record in the store, which outlasts its absence and restarts of
//	    servers. Servers may write it at the same time.
//	M3  A removed machine loses its connections, also direct ones, before its removal is
//	    confirmed. Its runs are settled, also if the store or this server fails meanwhile.
//	M4  A node whose machine has got a key of its own does not stay connected with the
//	    shared one.
//	M5  The nodes of a machine learn of its cordon before they take work, and of each
//	    change. Those that have not confirmed it are named.
//	M6  An ephemeral machine expires when it has been gone for its time while all servers
//	    were up, and has no open run. That ends no run, and disturbs no other node.
//	M7  An absent machine has vanished unless its last nodes have announced their stop,
//	    it is ephemeral, or another has since joined under its name.
//	M8  A node that names an owner may list and manage that owner's work, if operators
//	    allow the owner. Other nodes, and questions about other owners, gain nothing.
//	    Every machine may use the schedules of the default owner, unless a login has that name.
//	M9  A machine acts as a login only within that login's jobs, or if operators allow the
//	    owner. The dispatcher enforces that for the queue, and nodes ask about other work.
//
// # Inside
//
// login.go labels the clients of the broker. rights.go and owners.go say what a machine may ask, and guard.go enforces that.
// names.go says who may use the name of a login.
// record.go merges what is known about a machine, without I/O, and tracker.go stores it. list.go and remove.go answer
// operators. cordon.go closes machines to new work. absences.go measures how long they are gone, and expire.go
// removes ephemeral ones. vanished.go tells a crash from a stop.
package machines
