package peeruser

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// lookups are the ways to find a user, which must agree.
var lookups = map[string]func(from, to netip.AddrPort) (uint32, error){
	"sock_diag": askKernel,
	"proc": func(from, to netip.AddrPort) (uint32, error) {
		if from.Addr().Is4() {
			return searchFile("/proc/net/tcp", from, to)
		}
		return searchFile("/proc/net/tcp6", from, to)
	},
}

func listen(t testing.TB, addr string) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Skipf("cannot listen on %s: %v", addr, err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

// find asks until lookup finds the user of c, because /proc may skip a row while other sockets close.
func find(t *testing.T, name string, c net.Conn) (uid uint32, err error) {
	t.Helper()
	for range 100 {
		if uid, err = lookups[name](addrPort(c.LocalAddr()), addrPort(c.RemoteAddr())); err == nil {
			break
		}
	}
	return uid, err
}

func TestLookup_findsTheUserUntilTheSocketIsClosed(t *testing.T) {
	t.Parallel()
	for name, lookup := range lookups {
		for _, addr := range []string{"127.0.0.1:0", "127.0.1.1:0", "[::1]:0"} {
			for _, want := range []int{os.Geteuid(), testkit.OtherUser} {
				t.Run(name+" "+addr, func(t *testing.T) {
					t.Parallel()
					c := testkit.DialAs(t, want, listen(t, addr).Addr().String())
					got, err := find(t, name, c)
					if _, missing := os.Stat("/sys/module/tcp_diag"); err != nil && name == "sock_diag" && missing != nil {
						t.Skipf("the kernel may lack tcp_diag: %v", err)
					}
					if err != nil || int(got) != want {
						t.Errorf("got user %d, %v; want %d", got, err, want)
					}
					c.Close()
					testkit.Eventually(t, "the socket has no user", func() bool { // A fork may hold it for a moment.
						_, err := lookup(addrPort(c.LocalAddr()), addrPort(c.RemoteAddr()))
						return err != nil
					})
				})
			}
		}
	}
}

func TestCheck_admitsOnlyTheOwnUser(t *testing.T) {
	t.Parallel()
	l := listen(t, "127.0.0.1:0")
	own := testkit.DialAs(t, os.Geteuid(), l.Addr().String())
	if err := Check(l.Addr(), own.LocalAddr()); err != nil || !IsSupported() {
		t.Errorf("for the own user: %v; supported: %t", err, IsSupported())
	}
	for name, remote := range map[string]net.Addr{
		"a listener":    listen(t, "127.0.0.1:0").Addr(),
		"no address":    nil,
		"a Unix socket": &net.UnixAddr{Name: "x"},
	} {
		if err := Check(l.Addr(), remote); !errors.Is(err, errUnknown) {
			t.Errorf("for %s: got %v, want %v", name, err, errUnknown)
		}
	}
	other := testkit.DialAs(t, testkit.OtherUser, l.Addr().String())
	if err := Check(l.Addr(), other.LocalAddr()); err == nil || !strings.Contains(err.Error(), "from user 65534") {
		t.Errorf("for another user: got %v, want an error that names the user", err)
	}
}

func BenchmarkLookup(b *testing.B) {
	c := testkit.DialAs(b, os.Geteuid(), listen(b, "127.0.0.1:0").Addr().String())
	for name, lookup := range lookups {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, err := lookup(addrPort(c.LocalAddr()), addrPort(c.RemoteAddr())); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
