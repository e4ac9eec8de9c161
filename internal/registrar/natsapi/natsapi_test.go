package natsapi

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/micro"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
)

type fakeRegistrar struct {
	name    string
	records []discovery.Record
}

func (r fakeRegistrar) Status() discovery.Status {
	return discovery.Status{Name: r.name, Realm: "default"}
}

func (r fakeRegistrar) List(q discovery.Query) []discovery.Record {
	found := []discovery.Record{}
	for _, record := range r.records {
		if q.Name == "" || q.Name == record.Actor.Name {
			found = append(found, record)
		}
	}
	return found
}

func record(name string, registered int64) discovery.Record {
	return discovery.Record{State: discovery.StateUp, Entry: discovery.Entry{
		Actor: identity.ActorID{Name: name, UUID: identity.New()}, Registered: time.Unix(registered, 0).UTC(),
	}}
}

// serveTwo starts a broker with two registrars and returns a client.
func serveTwo(t *testing.T, records ...discovery.Record) *nats.Conn {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	t.Cleanup(cancel)
	b, err := broker.Start(ctx, broker.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	for _, name := range []string{"r1", "r2"} {
		bus, err := transport.Dial(ctx, transport.DialConfig{URL: b.URL()})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = bus.Close() })
		stop, err := Serve(bus, fakeRegistrar{name, records}, "v1.2.3-4-gabcdef")
		if err == nil {
			err = bus.Flush(ctx)
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(stop)
	}
	conn, err := nats.Connect(b.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return conn
}

func TestServe_answersTheToolsOfNATS(t *testing.T) {
	conn := serveTwo(t)
	for _, verb := range []string{"PING", "INFO", "STATS"} {
		inbox := conn.NewInbox()
		sub, err := conn.SubscribeSync(inbox)
		if err != nil {
			t.Fatal(err)
		}
		if err := conn.PublishRequest("$SRV."+verb+"."+Name, inbox, nil); err != nil {
			t.Fatal(err)
		}
		seen := map[string]bool{}
		for len(seen) < 2 { // Each registrar answers.
			m, err := sub.NextMsg(20 * time.Second)
			if err != nil {
				t.Fatalf("%s: %v", verb, err)
			}
			var info micro.Info
			if err := json.Unmarshal(m.Data, &info); err != nil || info.Name != Name || info.Version != "1.2.3" {
				t.Fatalf("%s: %s, %v", verb, m.Data, err)
			}
			if verb != "PING" && len(info.Endpoints) != 2 {
				t.Errorf("%s: %s", verb, m.Data)
			}
			seen[info.Metadata["registrar"]] = true
		}
	}
}

func TestServe_oneAnswers(t *testing.T) {
	old := record("bob", 1)
	young := record("bob", 2)
	other := record("eve", 3)
	conn := serveTwo(t, old, young, other)
	ask := func(endpoint, question string) *nats.Msg {
		t.Helper()
		m, err := conn.Request("tandem.default.api."+endpoint, []byte(question), 20*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	var got discovery.Record
	if m := ask("find", `{"name":"bob"}`); json.Unmarshal(m.Data, &got) != nil || got.Actor.UUID != young.Actor.UUID {
		t.Errorf("find: %s, want the newest, %v", m.Data, young.Actor)
	}
	var all Actors
	for question, want := range map[string]int{"": 3, "{}": 3, `{"name":"bob"}`: 2, `{"name":"nobody"}`: 0} {
		if m := ask("list", question); json.Unmarshal(m.Data, &all) != nil || len(all.Actors) != want || all.Actors == nil {
			t.Errorf("list %s: %s", question, m.Data)
		}
	}
	for _, tt := range []struct{ endpoint, question, code string }{
		{"find", `{"name":"nobody"}`, "404"},
		{"find", ``, "400"},
		{"find", `{`, "400"},
		{"list", `{"actor":"bob"}`, "400"},
	} {
		if m := ask(tt.endpoint, tt.question); m.Header.Get("Nats-Service-Error-Code") != tt.code {
			t.Errorf("%s %s: %v %s, want %s", tt.endpoint, tt.question, m.Header, m.Data, tt.code)
		}
	}
}

// A list that no message can carry says so.
func TestServe_listTooLong(t *testing.T) {
	var records []discovery.Record
	for range 300 {
		records = append(records, record(strings.Repeat("x", 4000), 1))
	}
	m, err := serveTwo(t, records...).Request("tandem.default.api.list", nil, 20*time.Second)
	if err != nil || m.Header.Get("Nats-Service-Error-Code") != "413" {
		t.Errorf("%v, %v", m, err)
	}
}

func TestSemantic_isTakenByTheTools(t *testing.T) {
	for v, want := range map[string]string{"v0.1.0": "0.1.0", "1.2.3-rc.1": "1.2.3", "(devel)": "0.0.0", "": "0.0.0", "v1": "0.0.0"} {
		if got := semantic(v); got != want {
			t.Errorf("semantic(%q) = %q, want %q", v, got, want)
		}
	}
}

func FuzzFind(f *testing.F) {
	f.Add([]byte(`{"name":"bob"}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, answer := range []func(Registrar, []byte) ([]byte, error){find, list} {
			if _, err := answer(fakeRegistrar{}, data); err != nil && !errors.Is(err, fault.ErrMisuse) && !errors.Is(err, fault.ErrNotFound) {
				t.Error(err)
			}
		}
	})
}
