// Package journal records what happened in a cluster, and later explains who stopped some work, when, why,
// and what else the cancel reached. Each node of package cluster keeps one.
//
// Every node keeps its events in a [Ring] and publishes them in small batches. Each
// registrar collects the events of all nodes in a ring of its own ([Collector]), and asks nodes for batches
// that it missed, so the nodes are the source of truth. [Explain] builds an explanation from a list of
// events. The command line, the HTTP API and the dashboard all show its result.
//
// Frequent events, such as a context that starts or ends successfully, are called routine. Each ring stores
// them separately, so that they cannot evict a cancel or a lost link. A node with very many routine events
// publishes only some of them.
//
// Registrars search the nodes on behalf of one node: for the work that has a given id or owner
// ([Locator]).
//
// For a whole id, the search tries the nodes that events point to before it asks all (internal/hints).
//
// A collector passes the events of cancels to its [History]. Nodes ask that history for runs ([Node.FindRuns]), and it asks
// them about the progress and the output of their runs ([RunKeeper]).
//
// The node runs [Node.Publish] on a goroutine of its own. A collector has one goroutine that asks nodes
// for their last event, and four that fetch missed events. [Collector.Close] waits for them.
package journal
