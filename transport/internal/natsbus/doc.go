// Package natsbus implements [pubsub.Bus] with one connection to a NATS server. It is the only package that uses
// nats.go, and adds what a cluster needs beyond that library: short timeouts, reconnecting without end, publishing
// that never waits, and errors that tell an operator what to change. Package transport exports its types to users.
//
// Start reading at [Dial] in dial.go, then read bus.go.
//
//	request.go, queue.go       requests; the queue that keeps publishers from waiting
//	login.go, tls.go           credentials and certificates
//	brokers.go, renew.go       which brokers to try; replacing a connection that nats.go has closed for good
//	backup.go                  further connections, for the failover of a port
//	denied.go, limits.go       permissions and limits of a server that get in the way
//	advisory.go, survey.go     what brokers know about other clients: ended connections, and subscriptions
//	service.go                 answering requests as a NATS micro service
package natsbus
