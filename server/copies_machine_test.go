//go:build linux

package server_test

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestCopies_areFoundByAMachineThatStartsWhileNoneRuns(t *testing.T) {
	t.Parallel()
	c := newCopies(t)
	var behind atomic.Pointer[string]
	first := start(t, c.cfg)
	behind.Store(new(strings.TrimPrefix(first.URL(), "https://")))
	front, err := new(net.ListenConfig).Listen(t.Context(), "tcp", anyPort)
	noError(t, err)
	testkit.ServeProxy(t, front, func() (net.Conn, error) { return new(net.Dialer).DialContext(t.Context(), "tcp", *behind.Load()) })
	token, err := first.JoinToken(testkit.Soon(t))
	noError(t, err)
	cfg := cluster.Config{Join: "https://" + front.Addr().String(), Token: token, StateDir: t.TempDir()}
	machine, err := cluster.Start(testkit.Soon(t), cfg)
	noError(t, err)
	noError(t, machine.Close())
	behind.Store(new("")) // Another test may get the port.
	noError(t, first.Close())

	var log testkit.Log
	cfg.Logger = log.Logger()
	ctx, stop := context.WithCancel(testkit.Soon(t))
	ended := make(chan struct{})
	defer func() { stop(); <-ended }()
	go func() {
		defer close(ended)
		if machine, err = cluster.Start(ctx, cfg); err == nil {
			err = machine.Close()
		}
	}()
	testkit.Eventually(t, "the machine waits", func() bool { return strings.Contains(log.String(), "waiting for a server") })
	behind.Store(new(strings.TrimPrefix(start(t, c.cfg).URL(), "https://")))
	<-ended
	noError(t, err)
}
