package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/transport"
)

// A serverPair is the registrars of two servers with one directory of keys and no certificate, and the keys of a
// machine.
type serverPair struct {
	services    [2]*enroll.Service
	urls        [2]string
	shared, own string // Directories of keys.
	machine     enroll.Machine
}

func startServerPair(t *testing.T) *serverPair {
	t.Helper()
	dir := t.TempDir()
	state, err := enroll.Create(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	p := &serverPair{shared: enroll.KeysIn(dir), own: t.TempDir()}
	p.machine, err = state.Admit(enroll.Applicant{Name: "m"}, "", nil)
	if err := errors.Join(err, os.Remove(filepath.Join(p.shared, "tls.key")), os.Remove(filepath.Join(p.shared, "ca.crt")),
		os.WriteFile(filepath.Join(p.own, keys.Node), []byte(p.machine.Key), 0o600)); err != nil {
		t.Fatal(err)
	}
	var seeds []string
	for i := range p.services {
		p.services[i] = &enroll.Service{State: state}
		r, _ := start(t, Config{Name: fmt.Sprint("r", i), Keys: p.shared, Server: p.services[i], Join: seeds, Voters: 2, Fresh: true})
		p.urls[i], seeds = r.NATSURL, []string{r.GossipAddr}
	}
	return p
}

func TestMachine_M1_asksAboutWorkOnlyByItsWholeID(t *testing.T) {
	t.Parallel()
	p := startServerPair(t)
	trusted := node(t, cluster.Config{Name: "trusted", Join: p.urls[0], Keys: p.shared})
	machine := node(t, cluster.Config{Name: "machine", Join: p.urls[1], Keys: p.own})
	run := journal.Run{ID: identity.New(), Node: trusted.ID().Node, Actor: trusted.ID(), By: "alice", State: journal.RunOK, Ended: time.Now()}
	testkit.Retry(t, func() error {
		_, err := queue.ClientOf(trusted.Internal(door.Key{}).Journal()).StoreEnds(t.Context(), run.Node, []journal.RunRecord{{Run: run}}, nil)
		return err
	})
	lists := func(n *cluster.Node, q journal.RunQuery) error {
		q.Limit = 10
		list, err := n.Internal(door.Key{}).Journal().FindRuns(testkit.Soon(t), q)
		if err == nil && len(list.Runs) == 0 {
			return errors.New("no run: " + list.Doubt)
		}
		return err
	}
	asks := func(n *cluster.Node, r queue.Request) error {
		_, err := queue.ClientOf(n.Internal(door.Key{}).Journal()).Ask(testkit.Soon(t), r)
		if queue.IsRefused(err, queue.Unknown) {
			return nil
		}
		return err
	}
	digits := run.ID.String()[28:]
	for what, try := range map[string]func(*cluster.Node) error{
		"all runs":       func(n *cluster.Node) error { return lists(n, journal.RunQuery{}) },
		"an owner's":     func(n *cluster.Node) error { return lists(n, journal.RunQuery{By: "alice"}) },
		"by last digits": func(n *cluster.Node) error { return lists(n, journal.RunQuery{ID: digits}) },
		"the queue":      func(n *cluster.Node) error { return asks(n, queue.StatusQuery{}) },
		"why runs wait":  func(n *cluster.Node) error { return asks(n, queue.Waiters{{Run: run.ID}}) },
		"schedules": func(n *cluster.Node) error {
			return asks(n, &queue.ScheduleRequest{Action: queue.ListSchedules})
		},
		"a release": func(n *cluster.Node) error { return asks(n, queue.Release{Owner: "alice"}) },
		"a cancel of an owner": func(n *cluster.Node) error {
			return asks(n, queue.CancelRuns{Cancel: &queue.Cancel{ID: identity.New(), Owner: "bob"}})
		},
		"an explanation": func(n *cluster.Node) error {
			_, err := n.Internal(door.Key{}).Journal().Explain(testkit.Soon(t), run.ID.String(), "")
			return err
		},
		"a cancel by last digits": func(n *cluster.Node) error {
			ctx, stop := context.WithTimeout(t.Context(), 2*time.Second) // It waits for a doubt to pass.
			defer stop()
			_, err := runs.Client{Node: n}.Stop(ctx, runs.Order{ID: digits})
			return err
		},
	} {
		testkit.Retry(t, func() error { return try(trusted) })
		testkit.Retry(t, func() error {
			if err := try(machine); err == nil || !strings.Contains(err.Error(), "the key of a machine does not allow") {
				return fmt.Errorf("a machine asks for %s: %w", what, err)
			}
			return nil
		})
	}
	testkit.Retry(t, func() error { return errors.Join(lists(machine, journal.RunQuery{ID: run.ID.String()}), machine.Err()) })
	if list, err := machine.Internal(door.Key{}).Journal().FindRuns(testkit.Soon(t), journal.RunQuery{Limit: 1}); err != nil || len(list.Runs) > 0 || list.Oldest.IsZero() {
		t.Errorf("the question for nodes that keep runs gets %+v, %v", list, err)
	}

	waiting := &queue.Add{Waiting: queue.Waiting{Endpoint: "job", Plan: &queue.Plan{Delay: time.Hour}}, Checked: true}
	waiting.Record.Run = journal.Run{ID: identity.New(), Actor: identity.ActorID{Name: "pool"}, By: "alice"}
	testkit.Retry(t, func() error { return asks(trusted, waiting) })
	for n, isTold := range map[*cluster.Node]bool{trusted: true, machine: false} {
		testkit.Retry(t, func() error {
			list, err := n.Internal(door.Key{}).Journal().FindRuns(testkit.Soon(t), journal.RunQuery{ID: waiting.Record.Run.ID.String(), Limit: 1, Waits: true})
			if err == nil && (len(list.Runs) != 1 || (list.Runs[0].Waits != nil) != isTold) {
				err = fmt.Errorf("%v asks why a run waits, and gets %+v", n.ID(), list)
			}
			return err
		})
	}

	ring, err := keys.OpenKeyring(p.own, keys.Node)
	if err != nil {
		t.Fatal(err)
	}
	for _, topic := range []string{"future", "history.x", "*"} {
		bus, err := transport.Dial(testkit.Soon(t), transport.DialConfig{URL: p.urls[0], Login: ring.Login(keys.Node, "default", keys.NewNodeKey())})
		if err != nil {
			t.Fatal(err)
		}
		_ = bus.Publish("tandem.default.api."+topic, "", nil) // The broker says later what it denies.
		testkit.Eventually(t, "a denial of "+topic, func() bool { return bus.Denied() != nil })
		_ = bus.Close()
	}
}

func TestMachine_M1_sendsToTheQueueOnlyAsItself(t *testing.T) {
	t.Parallel()
	p := startServerPair(t)
	trusted := node(t, cluster.Config{Name: "trusted", Join: p.urls[0], Keys: p.shared})
	status := func(c *queue.Client) error {
		_, err := c.Ask(testkit.Soon(t), queue.StatusQuery{})
		return err
	}
	testkit.Retry(t, func() error { return status(queue.ClientOf(trusted.Internal(door.Key{}).Journal())) })
	ring, err := keys.OpenKeyring(p.own, keys.Node)
	if err != nil {
		t.Fatal(err)
	}
	connect := func() (*transport.NATS, identity.UUID) {
		login := ring.Login(keys.Node, "default", keys.NewNodeKey())
		bus, err := transport.Dial(testkit.Soon(t), transport.DialConfig{URL: p.urls[1], Login: login})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = bus.Close() })
		return bus, login.UUID()
	}
	bus, self := connect()
	testkit.Retry(t, func() error {
		if err := status(&queue.Client{Bus: bus, Node: self}); !queue.IsRefused(err, queue.NotAllowed) {
			return fmt.Errorf("a machine asks for the status of the queue: %w", err)
		}
		return bus.Denied()
	})
	for what, subject := range map[string]string{
		"a trusted node":    queue.Subject("", trusted.ID().Node.UUID),
		"another machine's": queue.Subject("", self),
		"a registrar":       queue.Subject("", identity.UUID{}),
		"everybody":         queue.AllSubjects(""),
		"nobody":            strings.TrimSuffix(queue.AllSubjects(""), ".*"),
	} {
		bus, _ := connect()
		_ = bus.Publish(subject, "", queue.EncodeRequest(queue.StatusQuery{}, time.Now())) // The broker says later what it denies.
		testkit.Eventually(t, "the denial of a request as "+what, func() bool { return bus.Denied() != nil })
	}
}

func TestMachine_M3_losesItsDirectConnectionsWithItsKey(t *testing.T) {
	t.Parallel()
	p := startServerPair(t)
	const ping = cluster.Func[int, int]("ping")
	// Neither gives up on the other by itself.
	callee := node(t, cluster.Config{Name: "callee", Join: p.urls[0], Keys: p.shared, ResumeGrace: time.Hour})
	thief := node(t, cluster.Config{Name: "thief", Join: p.urls[1], Keys: p.own, ResumeGrace: time.Hour})
	actor, err := callee.Spawn(testkit.Soon(t), "target", ping.Serve(func(_ context.Context, n int) (int, error) { return n, nil }))
	if err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "a direct connection", func() bool {
		_, err := ping.Call(testkit.Soon(t), thief.Portal(actor.ID()), 1)
		return err == nil && len(callee.Internal(door.Key{}).Journal().Direct()) == 1
	})
	if _, err := p.services[0].Remove(p.machine.Hash, enroll.Removal{By: "alice"}); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "the end of all its connections", func() bool { return len(callee.Internal(door.Key{}).Journal().Direct()) == 0 && thief.Err() != nil })
	if _, err := cluster.Start(testkit.Soon(t), cluster.Config{Join: p.urls[0], Keys: p.own}); !errors.Is(err, transport.ErrRefused) {
		t.Errorf("a new node with the key: %v", err)
	}
}
