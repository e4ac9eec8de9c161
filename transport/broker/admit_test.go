package broker_test

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/broker"
)

// A fakeDoorman gives all permissions to clients that know its word, and admits brokers that know a password.
type fakeDoorman struct {
	mu        sync.Mutex // guards passwords
	passwords []string
}

func (*fakeDoorman) Admit(statement string, _, _ []byte) (*broker.Access, error) {
	if statement != "friend" {
		return nil, errors.New("no friend")
	}
	return nil, nil
}

func (p *fakeDoorman) LinkPasswords() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.passwords
}

func (p *fakeDoorman) setPasswords(passwords ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.passwords = passwords
}

// Brokers log in to each other with a password. When it is replaced, existing links stay, and new ones need the new
// password.
func TestBroker_linksOutliveTheirPassword(t *testing.T) {
	ours, theirs := &fakeDoorman{passwords: []string{"old"}}, &fakeDoorman{passwords: []string{"old"}}
	a := start(t, broker.Config{ClusterName: "c", Doorman: ours})
	port := testkit.FreePort(t)
	b := start(t, broker.Config{ClusterName: "c", ClusterPort: port, Doorman: theirs})
	route := "nats://" + b.ClusterAddr()
	if err := a.Link([]string{route}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "linked", func() bool { return a.IsLinked(b.ID()) && b.IsLinked(a.ID()) })
	ours.setPasswords("new")
	theirs.setPasswords("new")
	before := b.ID()
	// Changing the links makes both brokers authenticate their connections again.
	if err := errors.Join(b.Link([]string{"nats://127.0.0.1:1"}), a.Link([]string{route, "nats://127.0.0.1:1"}), a.Link([]string{route})); err != nil {
		t.Fatal(err)
	}
	if !a.IsLinked(before) || !b.IsLinked(a.ID()) {
		t.Error("a link was cut since its password was replaced")
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	b = start(t, broker.Config{ClusterName: "c", ClusterPort: port, Doorman: theirs})
	if err := a.Link([]string{route}); err != nil {
		t.Fatal(err)
	}
	if err := a.Renew(route); err != nil {
		t.Fatal(err)
	}
	eventually(t, "linked with the new password", func() bool { return a.IsLinked(b.ID()) })

	theirs.setPasswords("other")
	c := start(t, broker.Config{ClusterName: "c", Doorman: &fakeDoorman{passwords: []string{"wrong"}}})
	if err := c.Link([]string{route}); err != nil {
		t.Fatal(err)
	}
	time.Sleep(300 * time.Millisecond) // Long enough for several attempts to connect.
	if c.IsLinked(b.ID()) || b.IsLinked(c.ID()) {
		t.Error("a broker with a wrong password is linked")
	}
}

func TestBroker_asksTheDoormanToAdmitClients(t *testing.T) {
	b := start(t, broker.Config{Doorman: &fakeDoorman{passwords: []string{"x"}}})
	if _, err := transport.Dial(testkit.Soon(t), transport.DialConfig{URL: b.URL()}); !errors.Is(err, transport.ErrRefused) {
		t.Errorf("a stranger: %v", err)
	}
	friend, err := transport.Dial(testkit.Soon(t), transport.DialConfig{URL: "nats://friend@" + b.URL()[len("nats://"):]})
	if err != nil {
		t.Fatalf("a friend: %v", err)
	}
	if err := friend.Close(); err != nil {
		t.Error(err)
	}
}
