package broker_test

import (
	"bufio"
	"errors"
	"net"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
)

func start(t *testing.T, cfg broker.Config) *broker.Broker {
	t.Helper()
	b, err := broker.Start(testkit.Soon(t), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	return b
}

func dial(t *testing.T, b *broker.Broker) *transport.NATS {
	t.Helper()
	bus, err := transport.Dial(testkit.Soon(t), transport.DialConfig{URL: b.URL()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = bus.Close() })
	return bus
}

func TestBroker_zeroConfigIsLoopback(t *testing.T) {
	a, b := start(t, broker.Config{}), start(t, broker.Config{})
	for _, each := range []*broker.Broker{a, b} {
		u, err := url.Parse(each.URL())
		if err != nil || u.Hostname() != "127.0.0.1" || u.Port() == "0" {
			t.Errorf("URL() = %q, %v", each.URL(), err)
		}
		if addr := each.ClusterAddr(); addr != "" {
			t.Errorf("ClusterAddr() = %q, want none", addr)
		}
	}
	if a.URL() == b.URL() {
		t.Errorf("both at %s", a.URL())
	}
}

func TestBroker_closeFreesPort(t *testing.T) {
	b := start(t, broker.Config{Port: testkit.FreePort(t)})
	u, _ := url.Parse(b.URL())
	for range 2 {
		if err := b.Close(); err != nil {
			t.Errorf("Close() = %v", err)
		}
	}
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", u.Host)
	if err != nil {
		t.Fatalf("after Close: %v", err)
	}
	_ = l.Close()
}

func TestStart_portInUse(t *testing.T) {
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	port := l.Addr().(*net.TCPAddr).Port
	for _, cfg := range []broker.Config{{Port: port}, {ClusterPort: port}} {
		begin := time.Now()
		_, err = broker.Start(testkit.Soon(t), cfg)
		if err == nil || !strings.Contains(err.Error(), strconv.Itoa(port)) || !strings.Contains(err.Error(), "in use") {
			t.Errorf("Start(%+v) = %v, want the port and that it is in use", cfg, err)
		}
		if took := time.Since(begin); took > 5*time.Second {
			t.Errorf("Start(%+v) took %v", cfg, took)
		}
	}
}

func TestStart_badRoutes(t *testing.T) {
	_, err := broker.Start(testkit.Soon(t), broker.Config{Routes: []string{"%zz", "nats://host", "host"}})
	if err == nil {
		t.Fatal("Start() succeeded")
	}
	for _, want := range []string{"%zz", `"nats://host"`, `"host"`} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("Start() = %v, want %s in it", err, want)
		}
	}
}

func TestBroker_clusterCarriesMessages(t *testing.T) {
	a := start(t, broker.Config{Name: "twin", ClusterName: "c"})
	b := start(t, broker.Config{Name: "twin", ClusterName: "c", Routes: []string{"nats://" + a.ClusterAddr()}})
	near, far := dial(t, a), dial(t, b)
	_, err := far.Subscribe("echo", "", func(_, reply string, data []byte) { _ = far.Publish(reply, "", data) })
	if err != nil {
		t.Fatal(err)
	}
	ctx := testkit.Soon(t)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for { // Until the route is up, the subject has no subscriber.
		data, err := near.Request(ctx, "echo", []byte("hello"))
		if err == nil {
			if string(data) != "hello" {
				t.Errorf("Request() = %q", data)
			}
			return
		}
		if !errors.Is(err, fault.ErrUnreachable) {
			t.Fatalf("Request() = %v", err)
		}
		<-tick.C
	}
}

func TestBroker_logs(t *testing.T) {
	var log testkit.Log
	b := start(t, broker.Config{Logger: log.Logger()})
	_ = b.Close()
	if text := log.String(); !strings.Contains(text, "Server is ready") || !strings.Contains(text, "level=DEBUG") {
		t.Errorf("log is %q", text)
	}
}

func TestBroker_advertisesAnotherHost(t *testing.T) {
	b := start(t, broker.Config{Advertise: "fd00::1", ClusterName: "c"})
	u, err := url.Parse(b.URL())
	if err != nil {
		t.Fatal(err)
	}
	for _, addr := range []string{u.Host, b.ClusterAddr()} {
		c, err := (&net.Dialer{}).DialContext(testkit.Soon(t), "tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_, port, _ := net.SplitHostPort(addr)
		info, err := bufio.NewReader(c).ReadString('\n')
		if err != nil || !strings.Contains(info, "fd00::1") || !strings.Contains(info, port) {
			t.Errorf("%s says %s, %v", addr, info, err)
		}
	}
}
