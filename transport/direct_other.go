//go:build !unix

package transport

import "net"

// writeNow leaves all writes to the goroutine of the road.
func writeNow(*net.TCPConn) func([]byte) int { return func([]byte) int { return 0 } }

// isRefused knows no such error here, so heartbeats find dead peers.
func isRefused(error) bool { return false }

func readQuietly(c *net.TCPConn) func([]byte) (int, error) { return c.Read }
