// Package server is the registrar. It keeps a replica of every node's log, answers lookups, and evicts dead nodes.
// "Rule N" refers to the rules in the comment of package discovery.
//
// The files core*.go make all decisions. They have no I/O, clock, lock or goroutine, so a simulation can replay
// them from a seed (simworld_test.go). The files registrar*.go feed inputs to the core and perform its outputs.
//
// Start at core.Step in core.go, and then read Registrar.loop in registrar.go.
//
//	core_handle.go       what each message does
//	core_registry.go     how updates merge into replicas; core_replica.go has their layout
//	core_tombstones.go   how long dead instances are remembered
//	core_liveness.go     when an instance is probed, suspect and evicted
//	core_confirm.go      votes of other registrars on an eviction
//	core_grace.go        more time on poor networks
//	core_registrars.go   whether this registrar sees a majority
//	core_answer.go       when a lookup may get a negative answer
//	core_query.go        lists of actors and nodes
//	core_diff.go         which actors of a name a node lacks
//	core_notify.go       which nodes are told about a change
//	core_commands.go     an operator's commands: evict and drain
//	registrar_probe.go   the probe itself, and the broker's reports of closed connections
//	registrar_state.go   what is saved over a restart
//
// All exported names of this package are public through aliases in package discovery.
package server
