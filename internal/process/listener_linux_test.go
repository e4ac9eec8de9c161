package process

import (
	"net"
	"net/netip"
	"os"
	"testing"
)

func TestTree_tellsItsListenerFromAnother(t *testing.T) {
	listen := func() (*net.TCPListener, netip.AddrPort) {
		l, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		return l, netip.MustParseAddrPort(l.Addr().String())
	}
	own, ownAddr := listen()
	other, otherAddr := listen()
	f, err := own.File()
	if err != nil {
		t.Fatal(err)
	}
	// Only a child of the program keeps the socket.
	tree, err := newGroup(t).StartTree(deadline(t), Command{Path: "sh", Args: []string{"-c", "sleep 1000 & exec 3>&-; wait"}, Files: []*os.File{f}})
	if err != nil {
		t.Fatal(err)
	}
	if tree.OutsiderListens(ownAddr) {
		t.Error("the tree's own socket counts as that of an outsider")
	}
	if !tree.OutsiderListens(otherAddr) {
		t.Error("the socket of an outsider was not found")
	}
	_ = other.Close()
	if tree.OutsiderListens(otherAddr) {
		t.Error("a closed socket counts")
	}
}
