package natsbus

import (
	"errors"
	"net"
	"testing"
	"time"
)

func TestReconnectDelay_resetHealsSoon_H18(t *testing.T) {
	var both time.Duration
	for attempt := 1; attempt <= 2; attempt++ {
		both += reconnectDelay(attempt)
	}
	if both < 10*time.Millisecond || both > 100*time.Millisecond {
		t.Errorf("the first two attempts take %v", both)
	}
	for attempt := 3; attempt < 100; attempt++ {
		if d := reconnectDelay(attempt); d < 250*time.Millisecond || d >= 350*time.Millisecond {
			t.Errorf("attempt %d after %v", attempt, d)
		}
	}
}

func TestNATS_skipsTheLostBrokerForOneRound(t *testing.T) {
	n := new(NATS)
	n.skip.Store(new("192.0.2.1:4222"))
	d := skippingDialer{&gatedDialer{Dialer: new(net.Dialer)}, &n.skip} // The gate is closed, so nothing is dialed.
	want := func(addr string, want error) {
		t.Helper()
		if _, err := d.Dial("tcp", addr); !errors.Is(err, want) {
			t.Errorf("Dial(%s) = %v, want %v", addr, err, want)
		}
	}
	want("192.0.2.1:4222", errSkipped)
	want("192.0.2.2:4222", errNotYet)
	n.nextReconnectDelay(1)
	want("192.0.2.1:4222", errNotYet)
}
