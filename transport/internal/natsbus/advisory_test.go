package natsbus_test

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport/broker"
	"github.com/tandem-actors/tandem/transport/internal/bustest"
	errtypes "github.com/tandem-actors/tandem/transport/internal/errtypes"
	"github.com/tandem-actors/tandem/transport/internal/natsbus"
)

// named dials with a name of its own.
func named(t *testing.T, url, name string) *natsbus.NATS {
	t.Helper()
	bus, err := natsbus.Dial(testkit.Soon(t), natsbus.DialConfig{URL: url, Name: name})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = bus.Close() })
	return bus
}

// pair starts two brokers that form a cluster.
func pair(t *testing.T) (a, b *broker.Broker) {
	t.Helper()
	a = bustest.StartBroker(t, broker.Config{Name: "a", ClusterName: "c"})
	b = bustest.StartBroker(t, broker.Config{Name: "b", ClusterName: "c", Routes: []string{"nats://" + a.ClusterAddr()}})
	near, far := bustest.Dial(t, a.URL()), bustest.Dial(t, b.URL())
	defer near.Close()
	defer far.Close()
	bustest.Echo(t, far, "routed")
	testkit.Eventually(t, "the route carries", func() bool { _, err := near.Request(testkit.Soon(t), "routed", nil); return err == nil })
	return a, b
}

func TestDisconnects_A20_toldWhenAConnectionIsCut(t *testing.T) {
	b := bustest.StartBroker(t, broker.Config{})
	told := make(chan string, 100)
	bus := named(t, b.URL(), "registrar")
	stop, err := bus.Disconnects(func(name string) { told <- name })
	if err != nil {
		t.Fatal(err)
	}
	way := testkit.NewProxy(t, b.URL())
	victim := named(t, "nats://"+way.Addr, "tandem:n1")
	bustest.Flush(t, victim)
	killed := time.Now()
	way.Close()                                                            // As the kernel does for a process that is killed.
	if name := testkit.Receive(t, "advisory", told); name != "tandem:n1" { // And nothing of the check.
		t.Errorf("told of %q", name)
	}
	t.Log("told after", time.Since(killed))
	for range 2 {
		stop()
	}
	bustest.Flush(t, bus)
	other := named(t, b.URL(), "tandem:n2")
	bustest.Flush(t, other)
	_ = other.Close()
	if again := named(t, b.URL(), "registrar"); again.Flush(testkit.Soon(t)) != nil {
		t.Error("cannot flush")
	}
	if len(told) > 0 {
		t.Errorf("told of %q after stop", <-told)
	}
}

// victimURL makes this test binary a process that connects there, to be killed.
const victimURL = "TANDEM_TEST_VICTIM"

func TestDisconnects_A20_toldWhenAProcessIsKilled(t *testing.T) {
	if url := os.Getenv(victimURL); url != "" {
		bustest.Flush(t, named(t, url, "tandem:victim"))
		fmt.Println("ready")
		<-t.Context().Done() // Never: it is killed.
	}
	b := bustest.StartBroker(t, broker.Config{})
	told := make(chan string, 100)
	if _, err := named(t, b.URL(), "registrar").Disconnects(func(name string) { told <- name }); err != nil {
		t.Fatal(err)
	}
	victim := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	victim.Env = append(os.Environ(), victimURL+"="+b.URL())
	out, err := victim.StdoutPipe()
	if err == nil {
		err = victim.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "ready\n" {
		t.Errorf("the process says %q, %v", line, err)
	}
	killed := time.Now()
	if err := victim.Process.Kill(); err != nil {
		t.Error(err)
	}
	if name := testkit.Receive(t, "advisory", told); name != "tandem:victim" {
		t.Errorf("told of %q", name)
	}
	t.Log("told after", time.Since(killed))
	_ = victim.Wait() // It was killed.
}

func TestDisconnects_A20_toldAcrossServersOnce(t *testing.T) {
	a, b := pair(t)
	told := make(chan string, 100)
	if _, err := named(t, a.URL(), "registrar").Disconnects(func(name string) { told <- name }); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "the servers know who wants to be told", func() bool {
		if err := named(t, b.URL(), "first").Close(); err != nil {
			t.Fatal(err)
		}
		return testkit.Hears(told, "first")
	})
	for _, name := range []string{"tandem:n1", "tandem:n2"} {
		victim := named(t, b.URL(), name)
		bustest.Flush(t, victim)
		_ = victim.Close()
		for got := testkit.Receive(t, "advisory", told); got != name; got = testkit.Receive(t, "advisory", told) {
			if strings.HasPrefix(got, "tandem:") {
				t.Errorf("told of %q, want %q", got, name)
			}
		}
	}
}

func TestDisconnects_saysWhenTheServerDoesNotTell(t *testing.T) {
	for what, tt := range map[string]struct{ url, want string }{
		"no requests at all": {serve(t, map[string]string{"PING": "PONG\r\n"}), "$SYS.REQ.USER.INFO"},
		"not imported":       {foreign(t, nil), "has to import"},
		"denied": {foreign(t, &server.Permissions{
			Subscribe: &server.SubjectPermission{Deny: []string{"$SYS.ACCOUNT.>"}},
		}), "ermissions"},
		"not even the account": {foreign(t, &server.Permissions{
			Publish: &server.SubjectPermission{Deny: []string{"$SYS.>"}},
		}), "$SYS.REQ.USER.INFO"},
	} {
		bus := bustest.Dial(t, tt.url)
		begin := time.Now()
		_, err := bus.Disconnects(func(string) {})
		if e, ok := errors.AsType[*errtypes.AdvisoryError](err); !ok || !strings.Contains(e.Error(), tt.want) {
			t.Errorf("%s: %v, want %s in it", what, err, tt.want)
		}
		if took := time.Since(begin); took > 4*time.Second {
			t.Errorf("%s: known after %v", what, took)
		}
		if err := errors.Join(bus.Err(), bus.Denied()); err != nil {
			t.Errorf("%s: the bus is said to be broken: %v", what, err)
		}
		_ = bus.Close()
	}
}

// foreign starts a NATS server as others run it, with those permissions for
// everybody, and returns its URL.
func foreign(t *testing.T, permissions *server.Permissions) string {
	t.Helper()
	s, err := server.NewServer(&server.Options{
		Host: "127.0.0.1", Port: server.RANDOM_PORT, NoSigs: true, NoLog: true,
		NoAuthUser: "anybody", Users: []*server.User{{Username: "anybody", Permissions: permissions}},
	})
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	t.Cleanup(func() { s.Shutdown(); s.WaitForShutdown() })
	if !s.ReadyForConnections(testkit.Timeout) {
		t.Fatal("the server does not start")
	}
	return s.ClientURL()
}
