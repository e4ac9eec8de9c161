package discovery

import (
	"context"
	"net"
	"testing"
)

func TestGossipConfig_announcesNoLoopbackAddressForAName(t *testing.T) {
	t.Parallel()
	addrs, _ := net.InterfaceAddrs()
	own := ownAddress(addrs, true)
	for _, tt := range []struct {
		name, bound string
		addresses   []string
		want        string
	}{
		{"a.example", "", []string{"127.0.1.1"}, own},
		{"a.example", "0.0.0.0", []string{"127.0.1.1", "fe80::1"}, own},
		{"a.example", "", []string{"127.0.1.1", "10.9.0.1"}, "10.9.0.1"},
		{"a.example", "10.9.0.2", []string{"127.0.1.1"}, "10.9.0.2"},
		{"a.example", "10.9.0.2", []string{"10.9.0.3"}, "10.9.0.3"},
		{"a.example", "127.0.1.1", []string{"127.0.1.1"}, "127.0.1.1"},
		{"localhost", "", []string{"127.0.0.1"}, "127.0.0.1"},
		{"a.localhost", "", []string{"127.0.0.1"}, "127.0.0.1"},
		{"127.0.0.2", "", []string{"127.0.0.2"}, "127.0.0.2"},
	} {
		c := GossipConfig{Advertise: tt.name + ":0", lookup: func(context.Context, string) ([]string, error) { return tt.addresses, nil }}
		if got := c.advertisedIP(net.ParseIP(tt.addresses[0]), net.ParseIP(tt.bound), nil); got != tt.want {
			t.Errorf("%s at %v, bound to %q: got %s, want %s", tt.name, tt.addresses, tt.bound, got, tt.want)
		}
	}
}

func TestGossipConfig_listensBeyondLoopbackOnlyForANameAndWithKeys(t *testing.T) {
	t.Parallel()
	keys := func() [][]byte { return nil }
	for bind, want := range map[string]bool{"a.example:7946": true, "localhost:7946": false, "127.0.1.1:7946": false, "": false} {
		loopback := net.ParseIP("127.0.1.1")
		if got := (GossipConfig{Bind: bind, Keys: keys}).bindsOwnName(loopback); got != want {
			t.Errorf("%q: got %t, want %t", bind, got, want)
		}
		if (GossipConfig{Bind: bind}).bindsOwnName(loopback) {
			t.Errorf("%q: it holds without keys", bind)
		}
	}
}
