package daemon

import (
	"testing"
)

func TestReachable_namesThisHost(t *testing.T) {
	t.Parallel()
	for addr, want := range map[string]string{
		"0.0.0.0:4222":         "127.0.0.1:4222",
		"nats://0.0.0.0:4222":  "nats://127.0.0.1:4222",
		"[::]:8400":            "[::1]:8400",
		"127.0.0.1:8400":       "127.0.0.1:8400",
		"nats://10.0.0.1:4222": "nats://10.0.0.1:4222",
		"nats://example:4222":  "nats://example:4222",
	} {
		if got := withLoopbackHost(addr); got != want {
			t.Errorf("reachable(%q) = %q, want %q", addr, got, want)
		}
	}
}

func TestSplit_noHostIsEveryOne(t *testing.T) {
	t.Parallel()
	host, port, err := splitHostPort(":4222")
	if host != "0.0.0.0" || port != 4222 || err != nil {
		t.Errorf("got %s, %d, %v", host, port, err)
	}
	for _, bad := range []string{"4222", "a:b:c", "a:http-no-such"} {
		if _, _, err := splitHostPort(bad); err == nil {
			t.Errorf("split(%q) is accepted", bad)
		}
	}
}
