// Package journal records what happened in a cluster. Later it answers who stopped some work, when,
// why, and what else that reached.
//
// Every node keeps its events in a [Ring] and publishes them in small batches ([Node.Publish]).
// Each registrar collects the events of all nodes in a ring of its own ([Collector]), and asks
// nodes for batches that it missed. So nodes are the truth about events. [Explain] finds the answer
// in a list of events. The command line, the HTTP API and the dashboard all show its result.
//
// Events that happen all the time, such as contexts that start and end well, are routine. Each ring
// keeps them apart, so that they cannot push out a cancel or a lost link. If there are very many,
// registrars get only some.
//
// Registrars also ask all nodes on behalf of one: what has an id ([Locator]), and which runs there
// are ([RunIndex]).
//
// The node runs [Node.Publish] on a goroutine of its own. A collector has one goroutine that asks nodes
// for their last event, and four that fetch missed events. [Collector.Close] waits for them.
package journal
