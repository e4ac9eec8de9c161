package daemon

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/job/compat"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/drain"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
)

// statusAmong returns the status of a registrar among others, each of which is "old", "new" or "unknown".
func statusAmong(others string) (s discovery.Status) {
	for i, name := range strings.Fields("new " + others) {
		m := discovery.Member{Name: name, ID: identity.New(), Addr: fmt.Sprint("host:", i), IsUnversioned: name == "old"}
		if name == "new" {
			m.Version = release.Version
		}
		s.Members = append(s.Members, m)
	}
	s.ID, s.Known = s.Members[0].ID, len(s.Members)
	return s
}

func TestJudgeCluster_refusesOnlyAnOldCluster(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		others              string
		hasSeeds, isJoining bool
		waited              time.Duration
		want                string
	}{
		{want: "start"},
		{isJoining: true, want: "wait"},
		{isJoining: true, waited: meetTimeout, want: "start"},
		{others: "unknown unknown", hasSeeds: true, waited: time.Hour, want: "start"},
		{others: "old", hasSeeds: true, want: "refuse"},
		{others: "old", want: "start"},
		{others: "old old", want: "refuse"},
		{others: "old new", hasSeeds: true, want: "start"},
		{others: "old unknown", waited: meetTimeout, want: "wait"},
		{others: "old unknown", waited: versionsTimeout, want: "refuse"},
	} {
		s := statusAmong(tt.others)
		s.IsJoining = tt.isJoining
		isDecided, err := judgeCluster(s, tt.hasSeeds, tt.waited)
		if isDecided == (tt.want == "wait") || strings.Contains(fmt.Sprint(err), "registrar old at host:1") != (tt.want == "refuse") {
			t.Errorf("%+v: got %t, %v", tt, isDecided, err)
		}
	}
}

func TestRefusal_comparesVersions(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]bool{"0.4.0": true, "0.5.0": true, release.Previous: false, "0.10.0": false, "1.0.0-rc.1": false} {
		s := statusAmong("new")
		s.Members[1].Version = version
		if isDecided, err := judgeCluster(s, true, 0); !isDecided || (err != nil) != want {
			t.Errorf("beside a registrar of %s: got %t, %v", version, isDecided, err)
		}
		var o oldNodes
		if asked := o.update(time.Now(), []discovery.NodeRecord{heardNode("a", version)}); (asked != nil) != want {
			t.Errorf("beside a node of %s: asks %v", version, asked)
		}
	}
}

func TestWithoutOld_countsAllOthers(t *testing.T) {
	t.Parallel()
	s := statusAmong("old unknown old new")
	s.Members, s.Missing = s.Members[:3], s.Members[3:]
	if got := withoutOld(s); got.Known != 3 || len(got.Members) != 2 || len(got.Missing) != 1 {
		t.Errorf("got %+v, want two live registrars of three", got)
	}
	if got := oldRegistrars(s); len(got) != 1 {
		t.Errorf("got %v, want only the live old one", got)
	}
}

func heardNode(name, version string) discovery.NodeRecord {
	return discovery.NodeRecord{Node: identity.NodeID{Name: name, UUID: identity.New()}, State: discovery.StateUp, LastSeen: time.Now(), Version: version}
}

func TestOldNodes_leavesOtherProcessesAlone(t *testing.T) {
	t.Parallel()
	program, gossiped := heardNode("program", ""), heardNode("gossiped", "")
	gossiped.LastSeen = time.Time{}
	records := []discovery.NodeRecord{program, gossiped, heardNode("new", release.Version)}
	var o oldNodes
	var asked []int64
	for second := range int64(20) {
		for _, node := range o.update(time.Unix(second, 0), records) {
			asked = append(asked, second)
			o.record(node, userProgram)
		}
	}
	if want := []int64{0, 1, 2, 4, 8, 16}; !slices.Equal(asked, want) || o.toDrain() != nil || o.refusals() != nil {
		t.Errorf("asks in the seconds %v, want %v; drains %v, names %v", asked, want, o.toDrain(), o.refusals())
	}
}

func TestOldNodes_drainsOnlyOurOwnNodes(t *testing.T) {
	t.Parallel()
	a, b := heardNode("a", ""), heardNode("b", "")
	for kind, want := range map[nodeKind]int{silentNode: 1, userProgram: 1, refusedNode: 1, ownNode: 2} {
		var o oldNodes
		o.update(time.Now(), []discovery.NodeRecord{a, b})
		o.record(a.Node, ownNode)
		o.record(b.Node, kind)
		if got := o.toDrain(); len(got) != want {
			t.Errorf("beside a node of kind %d: drains %v, want %d", kind, got, want)
		}
	}
}

func TestOldNodes_namesANodeUntilItIsUpgradedOrLongGone(t *testing.T) {
	t.Parallel()
	var o oldNodes
	now := time.Now()
	for _, node := range o.update(now, []discovery.NodeRecord{heardNode("a", ""), heardNode("b", "")}) {
		o.record(node, ownNode)
	}
	o.update(now.Add(time.Second), []discovery.NodeRecord{heardNode("a", release.Version)})
	if got := o.refusals(); len(got) != 1 || !strings.HasPrefix(got[0].Text, "node b ") {
		t.Errorf("got %v, want node b", got)
	}
	o.update(now.Add(namedFor), nil)
	if got := o.refusals(); got != nil {
		t.Errorf("got %v, want none", got)
	}
}

// No release with services is too old yet, so a running registrar would not ask.
func TestKindOf_believesOnlyTheNodeInAReleaseWithServices(t *testing.T) {
	t.Parallel()
	ready, _ := start(t, Config{Name: "r1"})
	bus, err := transport.Dial(testkit.Soon(t), transport.DialConfig{URL: ready.NATSURL})
	if err != nil {
		t.Fatal(err)
	}
	defer bus.Close()
	ours, service := identity.New(), identity.New()
	if err := compat.DeclareOwn(bus, "", ours); err != nil {
		t.Fatal(err)
	}
	r := &registrar{data: &guardedBus{standbyBus: newStandbyBus(bus)}}
	for node, want := range map[identity.UUID]nodeKind{ours: ownNode, service: userProgram} {
		if got := r.kindOf(testkit.Soon(t), node, "0.6.0"); got != want {
			t.Errorf("got the kind %d, want %d", got, want)
		}
	}
}

// An unversionedBus removes the version from what a node publishes.
type unversionedBus struct{ *transport.NATS }

func (b unversionedBus) Publish(subject, reply string, data []byte) error {
	const emptyText = 0x60 // In CBOR.
	version := append([]byte{emptyText + byte(len(release.Version))}, release.Version...)
	return b.NATS.Publish(subject, reply, bytes.ReplaceAll(data, version, []byte{emptyText}))
}

func TestRegistrar_drainsAnOldNodeButNoProgram(t *testing.T) {
	t.Parallel()
	r, stop := start(t, Config{Name: "r1"})
	join := func(name string) (*cluster.Node, *drain.Drainer) {
		bus, err := transport.Dial(testkit.Soon(t), transport.DialConfig{URL: r.NATSURL})
		if err != nil {
			t.Fatal(err)
		}
		n, err := cluster.Start(testkit.Soon(t), cluster.Config{Name: name, Bus: unversionedBus{bus}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Close() })
		d, err := drain.Provide(n, 0, func(drain.Request) {})
		if err != nil {
			t.Fatal(err)
		}
		return n, d
	}
	_, program := join("program")
	n, node := join("a")
	pool := journal.Pool{Actor: identity.ActorID{Name: "p", UUID: identity.New(), Node: n.ID().Node}}
	defer n.Internal(door.Key{}).Journal().AddPool(pool.Actor.UUID, func() journal.Pool { return pool })()
	testkit.Eventually(t, "the drain", func() bool { begun, _ := node.State(); return begun })
	if _, got := node.State(); got.Reason != refusalOfNode(n.ID().Node).Text || got.Grace == nil || *got.Grace < 24*time.Hour {
		t.Errorf("got %v with the grace %v, want the refusal, and time for long work", got, got.Grace)
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
	if begun, by := program.State(); begun {
		t.Errorf("the program drains %v", by)
	}
}

func TestVersionsOf_includesVanishedRegistrars(t *testing.T) {
	t.Parallel()
	s := statusAmong("new unknown")
	s.Missing = []discovery.Member{{Name: "off", Addr: "host:9", Version: "0.6.0"}, {Name: "replaced", Addr: "host:1", Version: "0.6.0"}}
	want := map[string]string{"new at host:1": release.Version, "unknown at host:2": "", "off at host:9": "0.6.0"}
	if got := versionsOf(s); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
