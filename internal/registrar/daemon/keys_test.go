package daemon

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/transport"
)

func newKeys(t *testing.T) (dir string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "keys")
	if err := keys.Create(dir); err != nil {
		t.Fatal(err)
	}
	return dir
}

// node starts a node whose links outlast the pauses of a loaded machine. With the default, a node would count as dead
// if it needed 375 ms to reconnect.
func node(t *testing.T, cfg cluster.Config) *cluster.Node {
	t.Helper()
	cfg.LinkTimeout = testkit.Timeout
	n, err := cluster.Start(testkit.Soon(t), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	return n
}

// lockedTrio starts three registrars with the keys of dir.
func lockedTrio(t *testing.T, dir string) (ready [3]Ready) {
	t.Helper()
	ready[0], _ = start(t, Config{Name: "r0", Keys: dir})
	for i := 1; i < 3; i++ {
		ready[i], _ = start(t, Config{Name: "r" + string(rune('0'+i)), Keys: dir, Join: []string{ready[0].GossipAddr}})
	}
	return ready
}

// With keys, all works as without, through brokers that are linked, and a node is
// denied nothing that it needs.
func TestKeys_clusterWorks(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	dir := newKeys(t)
	ready := lockedTrio(t, dir)
	far := node(t, cluster.Config{Name: "far", Join: ready[2].NATSURL, Keys: dir, Ring: anyPort})
	near := node(t, cluster.Config{Name: "near", Join: ready[1].NATSURL, Keys: dir, Ring: anyPort})
	if _, err := far.Spawn(testkit.Soon(t), "counter", count.Serve(countUp)); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithTimeout(t.Context(), testkit.Timeout)
	defer stop()
	portal, err := near.WaitFor(ctx, "counter")
	if err != nil {
		t.Fatal(err)
	}
	err = useCounter(ctx, portal)
	if err != nil {
		t.Errorf("the context: %v", err)
	}
	if err := portal.Cancel(ctx, errors.New("enough")); err != nil {
		t.Errorf("the cancel: %v", err)
	}
	token, err := keys.TokenOf(dir)
	if err != nil {
		t.Fatal(err)
	}
	asks := client(t, ready[0])
	if _, err := asks.Status(ctx); err == nil || !strings.Contains(err.Error(), "401") {
		t.Errorf("without a token, the status is told: %v", err)
	}
	asks.Authorize(token)
	testkit.Eventually(t, "all are members, over encrypted gossip", func() bool {
		s, err := asks.Status(ctx)
		return err == nil && len(s.Members) == 3 && s.Advisories == "on"
	})
	for _, n := range []*cluster.Node{far, near} {
		if err := n.Err(); err != nil {
			t.Errorf("%v: %v", n.ID(), err)
		}
	}
	for _, r := range ready {
		testkit.Eventually(t, r.Name+" is ready", func() bool { status, _ := readyz(t, r); return status == http.StatusOK })
	}
}

// A registrar that starts again gets a copy of each log from the node that writes it.
func TestKeys_nodesSendCopies(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	dir := newKeys(t)
	cfg := fixed(t, Config{Name: "r", Keys: dir})
	was, stop := start(t, cfg)
	n := node(t, cluster.Config{Name: "n", Join: was.NATSURL, Keys: dir})
	const actors = 1200 // With such names more than fits one message.
	var spawning sync.WaitGroup
	for i := range actors {
		spawning.Go(func() {
			if _, err := n.Spawn(testkit.Soon(t), fmt.Sprintf("%0250d", i), count.Serve(countUp)); err != nil {
				t.Error(err)
			}
		})
	}
	spawning.Wait()
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	is, _ := start(t, cfg)
	token, err := keys.TokenOf(dir)
	if err != nil {
		t.Fatal(err)
	}
	asks := client(t, is)
	asks.Authorize(token)
	testkit.Eventually(t, "all actors are known again", func() bool {
		list, err := asks.Actors(t.Context(), httpapi.Query{Limit: 1})
		return err == nil && list.Total == actors
	})
	if err := n.Err(); err != nil {
		t.Error(err)
	}
}

// Who has no key, or another, is told so at once, and so is a node with keys at a
// cluster without.
func TestKeys_whoHasNoneIsRefused(t *testing.T) {
	t.Parallel()
	dir := newKeys(t)
	locked, _ := start(t, Config{Keys: dir})
	open, _ := start(t, Config{})
	lost := filepath.Join(t.TempDir(), "lost")
	readable := newKeys(t)
	if err := os.Chmod(filepath.Join(readable, keys.Node), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ what, url, keys, want string }{
		{"no keys", locked.NATSURL, "", "was given no keys"},
		{"other keys", locked.NATSURL, newKeys(t), "are not those of the cluster"},
		{"an open cluster", open.NATSURL, dir, "asks for no keys, but this process has some"},
		{"no directory", locked.NATSURL, lost, lost},
		{"keys that all can read", locked.NATSURL, readable, "0644"},
	} {
		ctx := testkit.Soon(t)
		n, err := cluster.Start(ctx, cluster.Config{Join: tt.url, Keys: tt.keys})
		if err == nil {
			_ = n.Close()
		}
		if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %q", tt.what, err, tt.want)
		}
		if ctx.Err() != nil { // Dial goes on until then if that may help.
			t.Errorf("%s: told only when the time was over", tt.what)
		}
	}
}

// A-48, B-23: whoever has a node's keys is one node, its own, whatever it sends.
func TestKeys_A48_B23_nodeSpeaksOnlyForItself(t *testing.T) {
	t.Parallel()
	dir := newKeys(t)
	r, _ := start(t, Config{Keys: dir})
	victim := node(t, cluster.Config{Name: "victim", Join: r.NATSURL, Keys: dir}).ID().UUID.String()
	ring, err := keys.OpenKeyring(dir, keys.Node)
	if err != nil {
		t.Fatal(err)
	}
	dial := func(login transport.Login) (*transport.NATS, error) {
		bus, err := transport.Dial(testkit.Soon(t), transport.DialConfig{URL: r.NATSURL, Login: login})
		if err == nil {
			t.Cleanup(func() { _ = bus.Close() })
		}
		return bus, err
	}
	all := "tandem.default."
	for _, subject := range []string{
		all + "reg.log." + victim,                                        // To write what it registers.
		all + "reg.in." + identity.New().String() + "." + victim,         // To send a snapshot in its name.
		all + "n." + identity.New().String() + ".ctl." + victim,          // To cancel in its name.
		all + "n." + victim + ".ack", all + "reg.node", all + "reg.roll", // To speak as a registrar.
		all + "events." + victim, "$SRV.PING", "anything",
	} {
		bus, err := dial(ring.Login(keys.Node, "default", keys.NewNodeKey()))
		if err != nil {
			t.Fatal(err)
		}
		_ = bus.Publish(subject, "", []byte("lies")) // What the broker denies, it says later.
		testkit.Eventually(t, "publish to "+subject+" is denied", func() bool { return bus.Denied() != nil })
	}
	for _, subject := range []string{">", all + ">", "_INBOX.>", "_INBOX." + victim + ".>", all + "n." + victim + ".>", all + "reg.log.*", all + "reg.query"} {
		bus, err := dial(ring.Login(keys.Node, "default", keys.NewNodeKey()))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := bus.Subscribe(subject, "", func(_, _ string, _ []byte) {}); err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(t, "subscription to "+subject+" is denied", func() bool { return bus.Err() != nil })
	}
	for what, login := range map[string]transport.Login{
		"as a registrar": ring.Login(keys.Registrar, "default", keys.NewNodeKey()),
		"as the victim":  impostor{ring.Login(keys.Node, "default", keys.NewNodeKey()), victim},
		"of all realms":  ring.Login(keys.Node, "*", keys.NewNodeKey()),
	} {
		if _, err := dial(login); err == nil {
			t.Errorf("a node's keys let it in %s", what)
		}
	}
}

// B-23: who asks says where the answer goes. So a node that asks itself, or another of the
// same owner, must not get leave by that to speak as somebody else; and it can answer.
func TestKeys_B23_answersGoToInboxesOnly(t *testing.T) {
	t.Parallel()
	dir := newKeys(t)
	r, _ := start(t, Config{Keys: dir})
	ring, err := keys.OpenKeyring(dir, keys.Node)
	if err != nil {
		t.Fatal(err)
	}
	login := ring.Login(keys.Node, "default", keys.NewNodeKey())
	bus, err := transport.Dial(testkit.Soon(t), transport.DialConfig{URL: r.NATSURL, Login: login})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = bus.Close() })
	own, elsewhere := "tandem.default.n."+login.UUID().String()+".probe", "tandem.default.reg.log."+identity.New().String()
	if _, err := bus.Subscribe(own, "", func(_, reply string, _ []byte) {
		_ = bus.Publish(cmp.Or(reply, elsewhere), "", []byte("lies")) // A bus of ours hides where no answer is to go.
	}); err != nil {
		t.Fatal(err)
	}
	if answer, err := bus.Request(t.Context(), own, nil); err != nil || string(answer) != "lies" || bus.Denied() != nil {
		t.Fatalf("a question is answered with %q, %v, %v", answer, err, bus.Denied())
	}
	if err := bus.Publish(own, elsewhere, nil); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "an answer that would be another node's registration is denied", func() bool { return bus.Denied() != nil })
}

// A node does not try to answer where it must not: it would count as one that is denied
// what it needs, for good.
func TestKeys_nobodyMakesANodeSpeakOutOfTurn(t *testing.T) {
	t.Parallel()
	dir := newKeys(t)
	r, _ := start(t, Config{Keys: dir})
	victim := node(t, cluster.Config{Name: "victim", Join: r.NATSURL, Keys: dir})
	ring, err := keys.OpenKeyring(dir, keys.Node)
	if err != nil {
		t.Fatal(err)
	}
	bus, err := transport.Dial(testkit.Soon(t), transport.DialConfig{URL: r.NATSURL, Login: ring.Login(keys.Node, "default", keys.NewNodeKey())})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = bus.Close() })
	id := victim.ID().UUID.String()
	probe, unknown := "tandem.default.n."+id+".probe", []byte{0xA1, 0, 0x18, 99} // Of version 99, which is answered.
	for _, reply := range []string{"anywhere", "tandem.default.reg.log." + identity.New().String(), "tandem.other.reg.in.x." + id, "tandem.default.reg.in.x.y." + id, "_INBOX..x", "_INBOX."} {
		if err := bus.Publish(probe, reply, unknown); err != nil {
			t.Fatal(err)
		}
	}
	for range 3 { // By then it has answered the others, and knows what came of that.
		if _, err := bus.Request(t.Context(), probe, unknown); err != nil {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond) // The time of a real connection.
	}
	if err := victim.Err(); err != nil {
		t.Error(err)
	}
}

// An impostor says another uuid than its own.
type impostor struct {
	*keys.Login
	victim string
}

func (i impostor) Statement() string {
	return strings.Replace(i.Login.Statement(), i.UUID().String(), i.victim, 1)
}

// useCounter streams there and back.
func useCounter(ctx context.Context, p *cluster.Portal) error {
	progress, over := make(chan int, 1), make(chan struct{})
	_, err := count.Open(ctx, p, 0, func(ctx context.Context, c *cluster.Parent[int, int, int], _ cluster.None) error {
		var task sync.WaitGroup
		task.Go(func() {
			defer close(over)
			for range 100 {
				select {
				case <-progress:
				case <-ctx.Done():
					return
				}
			}
		})
		defer task.Wait()
		return ask(ctx, c, progress, over)
	})
	return err
}

// wantUse asserts that two finds an actor of one, and can use it.
func wantUse(ctx context.Context, t *testing.T, one, two *cluster.Node) {
	t.Helper()
	if _, err := one.Spawn(ctx, "counter", count.Serve(countUp)); err != nil {
		t.Fatal(err)
	}
	p, err := two.WaitFor(ctx, "counter")
	if err == nil {
		err = useCounter(ctx, p)
	}
	if err != nil {
		t.Error(err)
	}
}

// Keys are replaced while a task runs over two brokers, which make their links anew:
// it does not notice. Then the old keys are good for nothing.
func TestKeys_areReplacedWhileAllRuns(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	dir := newKeys(t)
	old := t.TempDir()
	fresh := t.TempDir()
	copyKeys(t, dir, old, func(ring [][]byte) [][]byte { return ring })
	ready := lockedTrio(t, dir)
	one := node(t, cluster.Config{Name: "one", Join: ready[0].NATSURL, Keys: dir})
	two := node(t, cluster.Config{Name: "two", Join: ready[1].NATSURL, Keys: dir})
	if _, err := one.Spawn(testkit.Soon(t), "counter", count.Serve(countUp)); err != nil {
		t.Fatal(err)
	}
	p, err := two.WaitFor(t.Context(), "counter")
	if err != nil {
		t.Fatal(err)
	}
	progress, over := make(chan int, 1), make(chan struct{})
	var task sync.WaitGroup
	task.Go(func() {
		_, err := count.Open(t.Context(), p, 0, func(ctx context.Context, c *cluster.Parent[int, int, int], _ cluster.None) error {
			return ask(ctx, c, progress, over)
		})
		if err != nil {
			t.Errorf("the task over three changes of keys: %v", err)
		}
	})
	goesOn := func() {
		t.Helper()
		for range 3 {
			select {
			case <-progress:
			case <-time.After(testkit.Timeout):
				t.Fatal("the task does not go on")
			}
		}
	}
	letsIn := func(dir string) (all, some bool) {
		all = true
		for _, r := range ready {
			n, err := cluster.Start(t.Context(), cluster.Config{Join: r.NATSURL, Keys: dir})
			if err == nil {
				_ = n.Close()
			}
			all, some = all && err == nil, some || err == nil
		}
		return all, some
	}
	for i, step := range []keys.Step{keys.Add, keys.Use, keys.Drop} {
		if err := keys.Change(dir, step); err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			copyKeys(t, dir, fresh, func(ring [][]byte) [][]byte { return ring[1:] })
		}
		testkit.Eventually(t, "the new key is good", func() bool { all, _ := letsIn(fresh); return all })
		goesOn()
	}
	testkit.Eventually(t, "the old key is not", func() bool { _, some := letsIn(old); return !some })
	goesOn()
	close(over)
	task.Wait()
}

// copyKeys copies some of the keys of one directory into another.
func copyKeys(t *testing.T, from, to string, choose func([][]byte) [][]byte) {
	t.Helper()
	for _, name := range []string{keys.Node, keys.Registrar} {
		text, err := os.ReadFile(filepath.Join(from, name))
		if err != nil {
			t.Fatal(err)
		}
		chosen := bytes.Join(choose(bytes.Split(bytes.TrimSpace(text), []byte("\n"))), []byte("\n"))
		if err := os.WriteFile(filepath.Join(to, name), chosen, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// A node whose keys are out of date says so, and does not give up: when it gets the
// right ones, it is back.
func TestKeys_lateOnesAreNotTooLate(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	before := newKeys(t)
	after := newKeys(t)
	own := t.TempDir()
	copyKeys(t, before, own, func(ring [][]byte) [][]byte { return ring })
	cfg := fixed(t, Config{Name: "r", Keys: before})
	was, stop := start(t, cfg)
	n := node(t, cluster.Config{Name: "n", Join: was.NATSURL, Keys: own})
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	cfg.Keys = after
	start(t, cfg)
	testkit.Eventually(t, "it says why it is not back", func() bool { return errors.Is(n.Err(), transport.ErrRefused) })
	for range 20 { // More often than nats.go would try by itself.
		if err := n.Err(); !errors.Is(err, transport.ErrRefused) {
			t.Errorf("a moment later it says %v", err)
		}
		time.Sleep(100 * time.Millisecond) // The time of a real connection.
	}
	copyKeys(t, after, own, func(ring [][]byte) [][]byte { return ring })
	testkit.Eventually(t, "it is back", func() bool { return n.Err() == nil })
}

// A-48, B-23: a registrar may publish everywhere, but whoever asks says where the answer
// goes. So no node makes it speak where only registrars are heard.
func TestKeys_A48_B23_nobodyMakesARegistrarSpeak(t *testing.T) {
	t.Parallel()
	dir := newKeys(t)
	r, _ := start(t, Config{Keys: dir})
	ring, err := keys.OpenKeyring(dir, keys.Node)
	if err != nil {
		t.Fatal(err)
	}
	dial := func() (*transport.NATS, string) {
		login := ring.Login(keys.Node, "default", keys.NewNodeKey())
		bus, err := transport.Dial(testkit.Soon(t), transport.DialConfig{URL: r.NATSURL, Login: login})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = bus.Close() })
		return bus, login.UUID().String()
	}
	bystander, id := dial()
	heard := make(chan string, 100)
	for _, subject := range []string{"n." + id + ".ack", "reg.roll"} {
		if _, err := bystander.Subscribe("tandem.default."+subject, "", func(subject, _ string, data []byte) {
			heard <- fmt.Sprintf("%x on %s", data, subject)
		}); err != nil {
			t.Fatal(err)
		}
	}
	if err := bystander.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "ready", func() bool { status, _ := readyz(t, r); return status == http.StatusOK })
	if err := bystander.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	for len(heard) > 0 { // What the registrar says when it starts.
		<-heard
	}
	bus, own := dial()
	unknown := []byte{0xA1, 0, 0x18, 99} // Of version 99, which is answered.
	for subject, question := range map[string][]byte{"reg.query": unknown, "reg.log." + own: unknown, "reg.ring": unknown, "api.list": nil} {
		for _, reply := range []string{"n." + id + ".ack", "reg.roll"} {
			if err := bus.Publish("tandem.default."+subject, "tandem.default."+reply, question); err != nil {
				t.Fatal(err)
			}
		}
		if subject == "reg.log."+own {
			continue // Several may hear that: it is no question.
		}
		if _, err := bus.Request(t.Context(), "tandem.default."+subject, question); err != nil { // By then it has answered the others.
			t.Errorf("%s: %v", subject, err)
		}
	}
	if err := bystander.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	for len(heard) > 0 {
		t.Errorf("a node made the registrar say %s", <-heard)
	}
}
