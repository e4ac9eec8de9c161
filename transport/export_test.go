package transport

// FailoverOf lets the tests outside this package see the failover of a bus.
var FailoverOf = failoverOf

// Pool returns the URLs that nats.go would try after a loss.
func (n *NATS) Pool() []string { return n.conn.Load().Servers() }
