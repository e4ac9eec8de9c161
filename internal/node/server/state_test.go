package server

import (
	"net/netip"
	"testing"
)

func TestDefaultHost_keepsAnAddressThatMayStillWork(t *testing.T) {
	t.Parallel()
	own := []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")}
	for previous, want := range map[string][2]string{
		"": {"10.0.0.1", "127.0.0.1"}, "a.example": {"a.example", "a.example"}, "10.0.0.2": {"10.0.0.2", "10.0.0.2"}, "10.0.0.9": {"10.0.0.1", "10.0.0.9"},
	} {
		if got := [2]string{defaultHost(previous, own), defaultHost(previous, nil)}; got != want {
			t.Errorf("after %q, with and without a network: %v, want %v", previous, got, want)
		}
	}
}
