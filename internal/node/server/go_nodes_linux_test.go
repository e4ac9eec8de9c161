package server

import (
	"errors"
	"net/netip"
	"os"
	"strconv"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/node/joiner"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/issuer"
)

// listenersOn counts the sockets with which this process listens on host.
func listenersOn(host netip.Addr) (count int) {
	files, _ := os.ReadDir("/proc/self/fd")
	for _, file := range files {
		fd, _ := strconv.Atoi(file.Name())
		name, _ := syscall.Getsockname(fd)
		if at, ok := name.(*syscall.SockaddrInet4); ok && at.Addr == host.As4() {
			listens, _ := syscall.GetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_ACCEPTCONN)
			count += listens
		}
	}
	return count
}

func TestGoNode_listensWhereItReachesTheServer(t *testing.T) {
	own := issuer.OwnAddresses()
	if len(own) == 0 || !own[0].Is4() {
		t.Skip("this machine has no IPv4 address besides those of the loopback interface")
	}
	s, dir := serve(t, nil), t.TempDir()
	front, nats := s.forward(t, own[0].String(), s.self.API), s.forward(t, own[0].String(), s.self.NATS)
	for _, cfg := range []cluster.Config{{Join: front, Token: s.token, StateDir: dir}, {Join: nats, Keys: enroll.KeysIn(dir)}} {
		before := listenersOn(own[0])
		a, b := joinGo(t, cfg), joinGo(t, cfg)
		testkit.Eventually(t, "a port that other machines can reach", func() bool {
			callEcho(t, a, b)
			return listenersOn(own[0]) > before
		})
		succeed(t, errors.Join(a.Close(), b.Close()))
	}

	// The nodes of commands only dial out.
	command := joiner.NodeDefaults().Member
	command.URL, command.Keys = nats, enroll.KeysIn(dir)
	before, loopback := listenersOn(own[0]), netip.MustParseAddr("127.0.0.1")
	local := listenersOn(loopback)
	var nodes []*cluster.Node
	for range 2 {
		n, err := command.Join(t.Context(), nil)
		succeed(t, err)
		defer n.Close()
		nodes = append(nodes, n)
	}
	spawnEcho(t, nodes[0])
	testkit.Eventually(t, "a port on the loopback interface alone", func() bool {
		callEcho(t, nodes[1], nodes[0])
		return listenersOn(loopback) > local && listenersOn(own[0]) == before
	})
}
