package discovery

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery/internal/fake"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestRegistrar_refusesANodeOfAnotherProtocol(t *testing.T) {
	for _, protocol := range []int{1, release.Protocol + 1} {
		inBubble(t, func(w *world) {
			var log testkit.Log
			r := w.registrarOf(RegistrarConfig{Name: "r", Logger: log.Logger()})
			w.release = func(m map[uint64]any) { m[0] = protocol }
			first, second := w.node("far"), w.node("far")
			w.release = nil
			wait(2 * namedFor)
			refuser := r.Internal(door.Key{})
			why := refuser.Refused()["node far"]
			mismatch, ok := errors.AsType[*release.MismatchError](why)
			if !ok || mismatch.Theirs != (release.Build{Protocol: protocol, Version: release.Version}) || len(r.Nodes()) > 0 {
				w.Fatalf("the refusal is %v, and the registry has %v", why, r.Nodes())
			}
			if strings.Count(log.String(), "level=ERROR") != 1 || !strings.Contains(log.String(), why.Error()) {
				w.Errorf("want one refusal in the log:\n%s", &log)
			}
			answer, err := first.bus.Request(w.Context(), first.subjects.Query(), first.newQuery("bob", nil, 0).Encode())
			var e envelope
			if err != nil || unmarshal(answer, &e) != nil || e.Kind != kindIncompatible || e.Reads[0] != release.Protocol {
				w.Errorf("a query gets %+v, %v", e, err)
			}

			_, _ = first.Close(w.Context()), second.Close(w.Context()) // No registrar confirms that.
			w.node("far")
			wait(time.Second)
			if named, awaited := refuser.Refused(), refuser.RefusedNodes(); len(named) > 0 || !awaited[first.id.UUID] {
				w.Errorf("after the update, it names %v and awaits %v", named, awaited)
			}
			wait(awaitedFor)
			if awaited := refuser.RefusedNodes(); len(awaited) > 0 {
				w.Errorf("it still awaits %v", awaited)
			}
		})
	}
}

// refuseAll answers all registrations and queries as a registrar with that protocol does, until stop is called.
func (w *world) refuseAll(protocol int) (stop func()) {
	bus := w.attach()
	refusal := marshal(envelope{Protocol: uint8(protocol), Kind: kindIncompatible, Reads: [2]int{protocol, protocol}})
	s, _ := newSubjects("")
	for _, subject := range []string{s.Log("*"), s.Query()} {
		_, err := bus.Subscribe(subject, "", func(_, reply string, _ []byte) {
			if reply != "" {
				_ = bus.Publish(reply, "", refusal)
			}
		})
		if err != nil {
			w.Fatal(err)
		}
	}
	return func() { _ = bus.Close() }
}

func TestClient_saysThatTheRegistrarsHaveAnotherProtocol(t *testing.T) {
	for protocol, want := range map[int]string{1: "update the server", release.Protocol + 1: "update this process"} {
		inBubble(t, func(w *world) {
			w.refuseAll(protocol)
			n := w.node("n")
			_, findErr := n.Find(w.Context(), "bob")
			for what, err := range map[string]error{
				"the admission": n.awaitAdmission(w.Context()), "Register": n.Register(w.Context(), n.actor("eve"), nil), "Find": findErr,
			} {
				if !errors.As(err, new(*fault.Incompatible)) || !strings.Contains(err.Error(), want) {
					w.Errorf("%s: %v, want %q", what, err, want)
				}
			}
		})
	}
}

// A client forgets a refusal once another registrar has answered. It then waits through a short outage as usual.
func TestClient_needsOnlyOneRegistrarOfItsProtocol(t *testing.T) {
	inBubble(t, func(w *world) {
		stopRefusing := w.refuseAll(1)
		r, n := w.fresh(), w.node("n")
		if err := n.awaitAdmission(w.Context()); err != nil {
			w.Error(err)
		}
		stopRefusing()
		wait(time.Second)
		n.register("bob")
		r.bus.cut.Store(true)
		time.AfterFunc(time.Second, func() { r.bus.cut.Store(false) })
		n.register("eve")
	})
}

// startForeign starts a member of the gossip with this metadata, which like a registrar of 0.7.0 accepts all others.
func startForeign(t *testing.T, meta string, seeds ...string) *group {
	t.Helper()
	c, err := GossipConfig{}.memberlist(gossipLabel(identity.DefaultRealm), identity.New(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	c.Delegate = metaDelegate(meta)
	g := &group{seeds: func(context.Context) []string { return seeds }}
	if err := g.open(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = g.leave(context.Background()) })
	return g
}

var foreignMetas = map[string]release.Build{
	"far\n127.0.0.1:6222 ID": {},
	"far\n99/9.0.0 ":         {Protocol: 99, Version: "9.0.0"},
}

func TestGossip_refusesARegistrarOfAnotherProtocol(t *testing.T) {
	t.Parallel()
	for meta, want := range foreignMetas {
		r := newWorld(t).registrar(&GossipConfig{})
		process := describeRegistrar("far", startForeign(t, meta, r.GossipAddr()).addr())
		testkit.Eventually(t, "the refusal", func() bool { return r.refused()[process] != nil })
		mismatch, _ := errors.AsType[*release.MismatchError](r.refused()[process])
		if s := r.Status(); mismatch.Theirs != want || len(s.Members) != 1 || s.Known != 1 {
			t.Errorf("got %v, and the status %+v", mismatch, s)
		}
	}
}

func TestCheckPeers_findsAnotherProtocolUnnoticed(t *testing.T) {
	t.Parallel()
	own := newWorld(t).registrar(&GossipConfig{})
	check := func(state Store, seeds ...string) error {
		return checkPeers(testkit.Soon(t), RegistrarConfig{State: state, Gossip: &GossipConfig{Seeds: seeds}}, false)
	}
	for meta, want := range foreignMetas {
		far := startForeign(t, meta)
		saved := &fake.Store{Data: marshal(savedState{Version: stateVersion, Peers: []string{far.addr()}})}
		for _, err := range []error{check(nil, far.addr()), check(saved)} {
			if mismatch, ok := errors.AsType[*release.MismatchError](err); !ok || mismatch.Theirs != want || !strings.Contains(mismatch.Other, "far") {
				t.Errorf("got %v, want a mismatch with %v", err, want)
			}
		}
		if err := check(saved, own.GossipAddr()); err != nil {
			t.Errorf("beside a registrar of this protocol: %v", err)
		}
		keyed := RegistrarConfig{Gossip: &GossipConfig{Seeds: []string{far.addr()}, Keys: func() [][]byte { return [][]byte{make([]byte, 32)} }}}
		for _, triesPlain := range []bool{false, true} {
			if err := checkPeers(testkit.Soon(t), keyed, triesPlain); (err != nil) != triesPlain {
				t.Errorf("with keys, and triesPlain = %t: %v", triesPlain, err)
			}
		}
		if len(far.members()) != 1 || len(own.Status().Members) != 1 {
			t.Errorf("they have the members %v and %v", far.members(), own.Status().Members)
		}
	}
	if err := check(nil, testkit.FreeAddr(t)); err != nil {
		t.Errorf("without an answer: %v", err)
	}
}

func TestRefusals_tellAServerFromANode(t *testing.T) {
	t.Parallel()
	var all refusals
	now := time.Now()
	all.add(now, &release.MismatchError{Other: "node a"}, identity.New())
	if all.hasServer(now) {
		t.Error("a node counts as a server")
	}
	all.add(now, &release.MismatchError{Other: "server b"}, identity.UUID{})
	if !all.hasServer(now) || all.hasServer(now.Add(namedFor)) {
		t.Error("a server must count until it has long been silent")
	}
}
