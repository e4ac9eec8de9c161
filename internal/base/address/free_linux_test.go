package address_test

import (
	"context"
	"errors"
	"net"
	"os/exec"
	"strconv"
	"sync"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestCheckFree_leavesThePortFreeWhileChildrenStart(t *testing.T) {
	t.Parallel()
	start := func() {
		if err := exec.Command("true").Run(); err != nil {
			t.Error(err)
		}
	}
	start() // Before its first child, Go tries a fork that ignores the lock.
	addr := testkit.FreeAddr(t)
	ctx, stop := context.WithCancel(t.Context())
	var starting sync.WaitGroup
	defer starting.Wait()
	defer stop()
	starting.Go(func() {
		defer stop()
		for i := 0; i < 50 && ctx.Err() == nil; i++ {
			start()
		}
	})
	for ctx.Err() == nil {
		if err := address.CheckFree(addr, "tcp", "udp"); err != nil {
			t.Fatal(err)
		}
	}
}

func TestCheckFree_seesBothProtocols(t *testing.T) {
	t.Parallel()
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	udpAddr := "127.0.0.1:" + strconv.Itoa(udp.LocalAddr().(*net.UDPAddr).Port)
	for _, addr := range []string{tcp.Addr().String(), udpAddr} {
		if err := address.CheckFree(addr, "tcp", "udp"); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("CheckFree(%s) = %v, want in use", addr, err)
		}
	}
	if err := address.CheckFree("127.0.0.1:0", "tcp", "udp"); err != nil {
		t.Error(err)
	}
}
