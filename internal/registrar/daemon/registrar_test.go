package daemon

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
)

const anyPort = "127.0.0.1:0"

func TestMain(m *testing.M) {
	cluster.RunChild(cluster.Config{Kinds: []cluster.Kind{doubler}})
	testkit.Parallel(6)
	testkit.CollectLess()
	m.Run()
}

// start runs a registrar on free ports unless cfg says others. stop ends it
// and returns its error; it may be called twice.
func start(t *testing.T, cfg Config) (r Ready, stop func() error) {
	t.Helper()
	for _, addr := range []*string{&cfg.HTTP, &cfg.NATSListen, &cfg.Gossip} {
		if *addr == "" {
			*addr = anyPort
		}
	}
	cfg.StopGrace = cmp.Or(cfg.StopGrace, testkit.Timeout)
	announced := make(chan Ready, 1)
	cfg.Ready = func(r Ready) error { announced <- r; return nil }
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	var err error
	go func() { defer close(ended); err = Registrar(ctx, cfg) }()
	stop = func() error {
		cancel()
		select {
		case <-ended:
			return err
		case <-time.After(testkit.Timeout):
			return errors.New("it does not stop")
		}
	}
	t.Cleanup(func() { _ = stop() })
	select {
	case r = <-announced:
	case <-ended:
		t.Fatal(err)
	case <-time.After(testkit.Timeout):
		t.Fatal("it does not start")
	}
	return r, stop
}

// fixed gives a registrar that will start again ports that nobody else takes meanwhile.
// No test may start a process beside it. Between its fork and its exec, that has copies of all sockets, so a port would
// outlast its listener.
func fixed(t *testing.T, cfg Config) Config {
	t.Helper()
	cfg.HTTP = testkit.FreeAddr(t)
	cfg.NATSListen = testkit.FreeAddr(t)
	cfg.Gossip = testkit.FreeAddr(t)
	return cfg
}

func TestRegistrar_answersWhenItSaysSo(t *testing.T) {
	t.Parallel()
	cfg := fixed(t, Config{Name: "r1"})
	r, stop := start(t, cfg)
	if r.Name != "r1" || r.PID != os.Getpid() || r.NATSRoute == "" {
		t.Errorf("ready says %+v", r)
	}
	for _, path := range []string{"/livez", "/v1/status"} {
		resp, err := http.Get(r.HTTPURL + path)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			t.Errorf("%s: %s", path, resp.Status)
		}
	}
	for _, addr := range []string{strings.TrimPrefix(r.NATSURL, "nats://"), r.GossipAddr} {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Error(err)
			continue
		}
		_ = c.Close()
	}
	if err := stop(); err != nil {
		t.Errorf("stop: %v", err)
	}
	// Everything can be had again.
	_, stop = start(t, cfg)
	if err := stop(); err != nil {
		t.Errorf("stop: %v", err)
	}
}

// Proxies of a service mesh connect from this host, with the name of a service as Host. So do
// programs on a machine whose name is in its /etc/hosts.
func TestRegistrar_otherHostsMayUseAnyNameForIt(t *testing.T) {
	t.Parallel()
	for addr, want := range map[string]int{"0.0.0.0:0": http.StatusOK, anyPort: http.StatusForbidden} {
		r, _ := start(t, Config{HTTP: addr})
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, r.HTTPURL+"/v1/actors", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Host = "registrar.default.svc.cluster.local:8400"
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("on %s: %s, want %d", addr, resp.Status, want)
		}
	}
}

func TestRegistrar_namesThePortThatIsTaken(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", anyPort)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	taken := l.Addr().String()
	port := l.Addr().(*net.TCPAddr).Port
	for want, cfg := range map[Port]Config{
		PortHTTP:        {HTTP: taken, NATSListen: anyPort, Gossip: anyPort},
		PortNATS:        {HTTP: anyPort, NATSListen: taken, Gossip: anyPort},
		PortNATSCluster: {HTTP: anyPort, NATSListen: anyPort, Gossip: anyPort, NATSClusterPort: port},
		PortGossip:      {HTTP: anyPort, NATSListen: anyPort, Gossip: taken},
	} {
		err := Registrar(t.Context(), cfg)
		e, ok := errors.AsType[*ListenError](err)
		if !ok || e.Port != want || !errors.Is(err, syscall.EADDRINUSE) || !strings.Contains(err.Error(), strconv.Itoa(port)) {
			t.Errorf("%s: %v", want, err)
		}
	}
}

func TestRegistrar_canBeStoppedWhileItStarts(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithCancelCause(t.Context())
	why := errors.New("changed my mind")
	time.AfterFunc(50*time.Millisecond, func() { stop(why) })
	err := Registrar(ctx, Config{HTTP: anyPort, Gossip: anyPort, NATS: "nats://127.0.0.1:1"})
	if !errors.Is(err, why) {
		t.Errorf("got %v, want %v", err, why)
	}
}

// startParts starts a registrar whose parts can be looked at.
func startParts(t *testing.T, cfg Config) *registrar {
	t.Helper()
	cfg.HTTP, cfg.NATSListen = anyPort, anyPort
	cfg, err := cfg.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	r := &registrar{cfg: cfg}
	t.Cleanup(func() {
		if err := stopParts(r.parts(), time.Minute, nil); err != nil {
			t.Error(err)
		}
		r.wg.Wait()
	})
	if err := r.start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return r
}

func TestRegistrar_isReadyWhenItsDiscoveryIs(t *testing.T) {
	t.Parallel()
	r := startParts(t, Config{Gossip: anyPort})
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for r.isReady() != nil {
		<-tick.C
	}
	if err := r.discovery.Ready(); err != nil {
		t.Errorf("it is ready, but discovery is not: %v", err)
	}
}

// The test must ask before the registrar stops waiting for others, so it does not run in parallel.
func TestRegistrar_isNotReadyBeforeItHasMetOthers(t *testing.T) {
	nobody, err := net.ListenPacket("udp", anyPort)
	if err != nil {
		t.Fatal(err)
	}
	defer nobody.Close()
	r, _ := start(t, Config{Join: []string{nobody.LocalAddr().String()}})
	resp, err := http.Get(r.HTTPURL + "/readyz")
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	if resp.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("alone: %s", resp.Status)
	}
}

// NATS servers of registrars form a cluster, so each serves the nodes of all.
func TestRegistrar_routesNATS(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	r1, _ := start(t, Config{Name: "r1", NATSClusterPort: testkit.FreePort(t)})
	r2, stop := start(t, Config{Name: "r2", NATSRoutes: []string{r1.NATSRoute}, Join: []string{r1.GossipAddr}})
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	here, there := dial(t, r1.NATSURL), dial(t, r2.NATSURL)
	_, err := here.Subscribe("greet", "", func(_, reply string, data []byte) { _ = here.Publish(reply, "", data) })
	if err != nil {
		t.Fatal(err)
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for range tick.C { // Routes come up in the background.
		answer, err := there.Request(ctx, "greet", []byte("hello"))
		if err == nil && string(answer) == "hello" {
			break
		}
		if ctx.Err() != nil {
			t.Fatalf("request through the other: %q, %v", answer, err)
		}
	}
	if err := stop(); err != nil {
		t.Errorf("stop: %v", err)
	}
}

func dial(t *testing.T, url string) *transport.NATS {
	t.Helper()
	bus, err := transport.Dial(testkit.Soon(t), transport.DialConfig{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = bus.Close() })
	return bus
}

func TestRegistrar_abortSkipsTheGrace(t *testing.T) {
	t.Parallel()
	abort := make(chan struct{})
	close(abort)
	_, stop := start(t, Config{Abort: abort, StopGrace: time.Hour})
	_ = stop() // It may say what was cut off.
}

func TestRegistrar_waitsForItsOwnSlowBrokerAtTheStop(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	b, err := broker.Start(testkit.Soon(t), broker.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	proxy := testkit.NewProxy(t, b.URL())
	r := &registrar{broker: b, bus: newStandbyBus(dial(t, "nats://"+proxy.Addr))}
	proxy.Hold()
	defer time.AfterFunc(1500*time.Millisecond, proxy.Release).Stop() // Close alone waits for a second.
	if err := r.closeBus(testkit.Soon(t), r.bus); err != nil {
		t.Error(err)
	}
}

// A browser connects before it has a question. The stop has only a short grace, so the test does not run in parallel.
func TestRegistrar_silentConnectionDoesNotDelayTheStop(t *testing.T) {
	r, stop := start(t, Config{StopGrace: 5 * time.Second}) // With more, net/http would give the connection up by itself.
	silent, err := net.Dial("tcp", strings.TrimPrefix(r.HTTPURL, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	if err := stop(); err != nil {
		t.Error(err)
	}
}

// The seed takes connections and never answers.
func TestRegistrar_abortCutsOffWhatHangs(t *testing.T) {
	t.Parallel()
	mute, err := net.Listen("tcp", anyPort)
	if err != nil {
		t.Fatal(err)
	}
	defer mute.Close()
	abort := make(chan struct{})
	close(abort)
	_, stop := start(t, Config{Join: []string{mute.Addr().String()}, Abort: abort, StopGrace: time.Hour})
	_ = stop() // It may say what was cut off.
}

func TestRegistrar_onlyADialIsADialError(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer stop()
	err := Registrar(ctx, Config{HTTP: anyPort, Gossip: anyPort, NATS: "nats://127.0.0.1:1"})
	if _, ok := errors.AsType[*DialError](err); !ok || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("nobody listens: %v", err)
	}
}

// That of others may not run; its own does, but a busy host may be slow to let it answer.
func TestRegistrar_waitsLongerForItsOwnNATS(t *testing.T) {
	testkit.SkipIfShort(t)
	for what, tt := range map[string]struct {
		broker *broker.Broker
		want   time.Duration
	}{"of others": {nil, 5 * time.Second}, "its own": {new(broker.Broker), time.Minute}} {
		sim.Bubble(t, func(t *testing.T) {
			begin := time.Now()
			_, err := (&registrar{broker: tt.broker}).dial(t.Context(), "nats://127.0.0.1:1", "r", 0)
			if took := time.Since(begin); !errors.Is(err, context.DeadlineExceeded) || took != tt.want {
				t.Errorf("%s: given up after %v, want %v: %v", what, took, tt.want, err)
			}
		})
	}
}

func TestRegistrar_isAServiceOfNATS(t *testing.T) {
	t.Parallel()
	r, stop := start(t, Config{Name: "r1", Version: "v1.2.3"})
	bus := dial(t, r.NATSURL)
	for subject, want := range map[string]string{
		"$SRV.PING":                       `"registrar":"r1"`,
		"$SRV.INFO." + "tandem-registrar": `"tandem.default.api.find"`,
		"tandem.default.api.list":         `{"actors":[]}`,
	} {
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
		answer, err := bus.Request(ctx, subject, nil)
		cancel()
		if err != nil || !strings.Contains(string(answer), want) {
			t.Errorf("%s: %s, %v, want %s", subject, answer, err, want)
		}
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
}
