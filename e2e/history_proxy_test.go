//go:build linux

package e2e_test

import (
	"errors"
	"net"
	"sync/atomic"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// balancerAddr is where a machine finds the load balancer on its router.
const balancerAddr = "192.168.9.1:443"

// A historyBalancer is a TCP proxy that gives each connection to the next server that accepts it. It checks no health.
type historyBalancer struct {
	*testkit.Proxy
	isDown atomic.Bool // It closes new connections.
}

// putBehindBalancer makes a load balancer on the router of m the only thing that m reaches.
func (h *history) putBehindBalancer(m *historyMachine) {
	h.Helper()
	m.lab.ip("", "-n "+m.ns(), "route del default")
	var listener net.Listener
	succeed(h.T, m.router.inside(func() (err error) {
		listener, err = net.Listen("tcp", balancerAddr)
		return err
	}))
	servers := h.withRoles("r")
	var turn atomic.Int32
	m.balancer = new(historyBalancer)
	m.balancer.Proxy = testkit.ServeProxy(h.T, listener, func() (conn net.Conn, err error) {
		if m.balancer.isDown.Load() {
			return nil, errors.New("the load balancer restarts")
		}
		first := int(turn.Add(1))
		for i := range servers {
			if conn, err = m.router.dial(servers[(first+i)%len(servers)].ip + ":8400"); err == nil {
				break
			}
		}
		return conn, err
	})
}

// edge returns the host at which the connections between m and other machines end.
func (m *historyMachine) edge() *host {
	if m.balancer != nil {
		return m.router
	}
	return m.host
}
