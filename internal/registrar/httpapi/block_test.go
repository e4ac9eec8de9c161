package httpapi

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit/sim"
	"github.com/tandem-actors/tandem/transport"
)

// A still is a server in virtual time, which no request comes to.
type still struct {
	*testing.T
	*Server
	fabric *transport.Memory
}

func inBubble(t *testing.T, f func(s *still)) {
	t.Helper()
	sim.Bubble(t, func(t *testing.T) {
		s := &still{T: t, fabric: transport.NewMemory()}
		bus := s.fabric.Attach()
		defer bus.Close()
		r, err := discovery.NewRegistrar(t.Context(), discovery.RegistrarConfig{Name: "r1", Bus: bus})
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close(context.Background())
		s.Server = NewServer(Config{Registrar: r, MaxWaiters: 1})
		defer s.Close(context.Background())
		f(s)
	})
}

// join adds a node and returns it with what kills it.
func (s *still) join(node string) (c *discovery.Client, id identity.NodeID, kill func()) {
	s.Helper()
	bus := s.fabric.Attach()
	id = identity.NodeID{Name: node, UUID: identity.New()}
	c, err := discovery.Join(s.Context(), discovery.ClientConfig{Bus: bus, Node: id})
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { _ = c.Close(context.Background()); _ = bus.Close() })
	return c, id, func() { _ = bus.Close() }
}

func (s *still) register(c *discovery.Client, node identity.NodeID, name string, endpoints ...string) identity.ActorID {
	s.Helper()
	actor := identity.ActorID{Name: name, UUID: identity.New(), Node: node}
	if err := c.Register(s.Context(), actor, endpoints); err != nil {
		s.Fatal(err)
	}
	return actor
}

// during returns how long a query waits while change happens, a second after
// its begin.
func (s *still) during(q Query, wait string, change func()) time.Duration {
	s.Helper()
	time.Sleep(time.Second) // What happened is told.
	at := s.feed.now().String()
	done := make(chan struct{})
	began := time.Now()
	go func() {
		defer close(done)
		time.Sleep(time.Second)
		change()
	}()
	reset, err := s.wait(s.Context(), q, Blocking{indexParam(at), wait})
	if reset || err != nil {
		s.Errorf("%+v: reset %v, %v", q, reset, err)
	}
	took := time.Since(began)
	<-done
	return took
}

func TestBlocking_onlyWhatConcernsTheQueryWakes(t *testing.T) {
	inBubble(t, func(s *still) {
		n, node, kill := s.join("n")
		m, other, _ := s.join("m")
		bob := s.register(n, node, "bob", "greet")
		come := func() { s.register(m, other, "eve", "search") }
		visit := func() {
			c, _, _ := s.join("visitor")
			if err := c.Close(s.Context()); err != nil {
				s.Error(err)
			}
		}
		const wait = 16 * time.Second
		for _, tt := range []struct {
			what   string
			query  Query
			change func()
			wakes  bool
		}{
			{"nothing", Query{}, func() {}, false},
			{"one comes", Query{}, come, true},
			{"one of the name comes", Query{Name: "eve"}, come, true},
			{"one of another name", Query{Name: "bob"}, come, false},
			{"one on the node", Query{Node: "m"}, come, true},
			{"one on another node", Query{Node: node.UUID.String()}, come, false},
			{"one with the endpoint", Query{Endpoint: "search"}, come, true},
			{"one with another endpoint", Query{Endpoint: "greet"}, come, false},
			{"one that is up, not evicted", Query{State: "evicted"}, come, false},
			{"it ends", Query{Name: "bob"}, func() {
				if err := n.Deregister(bob.UUID, discovery.Why{})(s.Context()); err != nil {
					s.Error(err)
				}
				bob = s.register(n, node, "bob", "greet")
			}, true},
			{"a node without actors comes", Query{}, func() { s.join("l") }, false},
			{"a node without actors comes and leaves", Query{}, visit, false},
			{"another node is suspect", Query{Name: "eve"}, kill, false},
		} {
			took := s.during(tt.query, wait.String(), tt.change)
			if woke := took < wait; woke != tt.wakes || took > wait+wait/16 {
				s.Errorf("%s: %+v took %v, want woken: %v", tt.what, tt.query, took, tt.wakes)
			}
		}
	})
}

// A node takes its actors along: a query by name hears of it.
func TestBlocking_aSuspectNodeWakesThoseWhoWaitForItsActors(t *testing.T) {
	for _, q := range []Query{{}, {Name: "bob"}, {Node: "n"}, {Endpoint: "greet"}, {State: "suspect"}, {Name: "bob", State: "all"}} {
		inBubble(t, func(s *still) {
			c, node, kill := s.join("n")
			s.register(c, node, "bob", "greet")
			if took := s.during(q, "5m", kill); took > 5*time.Second {
				s.Errorf("%+v hears of it after %v", q, took)
			}
		})
	}
}

func TestBlocking_anIndexOfAnotherRunIsAnsweredAtOnce(t *testing.T) {
	inBubble(t, func(s *still) {
		here := s.feed.now()
		for _, at := range []index{{"00000000", here.n}, {here.epoch, here.n + 1}, {"", 0}} {
			reset, err := s.wait(s.Context(), Query{}, Blocking{Index: indexParam(at.String())})
			if !reset || err != nil {
				s.Errorf("%v: reset %v, %v", at, reset, err)
			}
		}
		if reset, err := s.wait(s.Context(), Query{}, Blocking{}); reset || err != nil {
			s.Errorf("without an index: %v, %v", reset, err)
		}
	})
}

func TestBlocking_waitsAreBounded(t *testing.T) {
	inBubble(t, func(s *still) {
		for wait, want := range map[string]time.Duration{"": defaultWait, "1s": time.Second, "0s": 0, "24h": maxWait} {
			took := s.during(Query{Name: "nobody"}, wait, func() {})
			if took < want || took > max(want+want/16, time.Second) {
				s.Errorf("wait=%s takes %v, want %v and up to a sixteenth", wait, took, want)
			}
		}
		for _, wait := range []string{"-1s", "soon", "5"} {
			if _, err := s.wait(s.Context(), Query{}, Blocking{"x", wait}); err == nil {
				s.Errorf("wait=%s is taken", wait)
			}
		}
	})
}

func TestBlocking_endsWithEitherSide(t *testing.T) {
	inBubble(t, func(s *still) {
		at := Blocking{Index: indexParam(s.feed.now().String())}
		why := errors.New("gone")
		ctx, stop := context.WithCancelCause(s.Context())
		done := make(chan error)
		go func() {
			_, err := s.wait(ctx, Query{}, at)
			done <- err
		}()
		time.Sleep(time.Second)
		if _, err := s.wait(s.Context(), Query{}, at); err == nil {
			s.Error("one too many waits")
		}
		stop(why)
		if err := <-done; !errors.Is(err, why) {
			s.Errorf("the client goes: %v", err)
		}
		go func() {
			_, err := s.wait(s.Context(), Query{}, at)
			done <- err
		}()
		time.Sleep(time.Second)
		if err := s.Close(s.Context()); err != nil {
			s.Error(err)
		}
		if err := <-done; err != nil {
			s.Errorf("the server goes: %v", err)
		}
	})
}

func TestBlocking_anAnswerSaysWhenTheIndexWasOfAnotherRun(t *testing.T) {
	w := newWorld(t, Config{})
	resp, body := w.get("GET", "/v1/actors?index=00000000-1&wait=10m")
	if resp.StatusCode != 200 || resp.Header.Get(headerReset) != "true" || resp.Header.Get(headerIndex) != w.server.feed.now().String() {
		t.Errorf("%s, %v, %s", resp.Status, resp.Header, body)
	}
	resp, _ = w.get("GET", "/v1/actors?wait=1ns&index="+w.server.feed.now().String())
	if resp.StatusCode != 200 || resp.Header.Get(headerReset) != "" {
		t.Errorf("its own index: %s, %v", resp.Status, resp.Header)
	}
}

// What happened before the question came is no reason to wait, also if only a
// comparison could tell that it concerns the query.
func TestBlocking_whatHappenedMeanwhileIsAnsweredAtOnce(t *testing.T) {
	for _, q := range []Query{{}, {Name: "bob"}, {Endpoint: "greet"}, {State: "suspect"}} {
		inBubble(t, func(s *still) {
			c, node, kill := s.join("n")
			s.register(c, node, "bob", "greet")
			time.Sleep(time.Second)
			at := s.feed.now()
			kill()
			for s.cfg.Registrar.Status().Suspects == 0 {
				time.Sleep(10 * time.Millisecond)
			}
			began := time.Now()
			if reset, err := s.wait(s.Context(), q, Blocking{Index: indexParam(at.String())}); reset || err != nil || time.Since(began) > time.Second {
				s.Errorf("%+v: reset %v, %v, after %v", q, reset, err, time.Since(began))
			}
		})
	}
}

// Whoever runs a command joins the cluster for a moment. A query that comes afterwards still waits.
func TestBlocking_visitorsBeforeTheQueryDoNotWake(t *testing.T) {
	inBubble(t, func(s *still) {
		n, node, _ := s.join("n")
		s.register(n, node, "bob", "greet")
		for _, q := range []Query{{}, {Name: "bob"}, {Node: "n"}, {Endpoint: "greet"}} {
			time.Sleep(time.Second) // What happened is told.
			at := s.feed.now().String()
			visitor, _, _ := s.join("visitor")
			if err := visitor.Close(s.Context()); err != nil {
				s.Fatal(err)
			}
			time.Sleep(time.Second)
			if s.feed.now().String() == at {
				s.Fatal("nobody has noticed the visitor")
			}
			began := time.Now()
			if reset, err := s.wait(s.Context(), q, Blocking{indexParam(at), "16s"}); reset || err != nil || time.Since(began) < 16*time.Second {
				s.Errorf("%+v: answered after %v, reset %v, %v; want 16 s", q, time.Since(began), reset, err)
			}
		}
	})
}
