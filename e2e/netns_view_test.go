//go:build linux

package e2e_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// A site is a cluster on a lab: registrars, each with a NATS server, nodes with one
// actor each, and somebody who looks for it and calls it all the time.
type site struct {
	*lab
	registrars []*keeper
	nodes      map[string]*worker
	looker     *program

	stop     chan struct{}
	watchers sync.WaitGroup
}

// A keeper is a registrar, and what it was seen to say.
type keeper struct {
	*host
	program *program

	mu    sync.Mutex // Guards views.
	views []view
}

// A view is what a registrar answered at a time.
type view struct {
	at       time.Time
	up       map[string]bool   // The uuids of actors that are up.
	nodes    map[string]string // The state of each run of a node, by uuid.
	degraded string
}

// A worker is a run of a node with an actor called echo.
type worker struct {
	*program
	name        string
	uuid, actor string
	dead        time.Time // When it was killed; zero if it lives.
}

// newSite starts a cluster and waits until every registrar has everybody: nodes
// n1 and n2 on the NATS of the first two registrars, n3 on that of the last.
func newSite(t *testing.T, registrars int) *site {
	t.Helper()
	var names []string
	for i := range registrars {
		names = append(names, fmt.Sprintf("r%d", i+1))
	}
	names = append(names, "n1", "n2", "n3", "n4", "looker")
	s := &site{lab: newDirectLab(t, names...), nodes: make(map[string]*worker), stop: make(chan struct{})}
	for _, h := range s.hosts[:registrars] {
		s.registrars = append(s.registrars, &keeper{host: h, program: h.start("registrar", s.serveArgs(h)...)})
	}
	for _, r := range s.registrars {
		testkit.Eventually(t, r.name+" is ready", func() bool { status, _, err := r.get("/readyz"); return err == nil && status == 200 })
	}
	s.startNode("n1", s.natsOf(0, 1))
	s.startNode("n2", s.natsOf(0, 1))
	s.startNode("n3", s.natsOf(registrars-1))
	s.looker = s.host("looker").start("peer", "--name", "looker", "--find", "echo", "--join", s.natsOf(0, 1))
	s.looker.prints(1, `"task":"look".*"found"`)
	s.converge("at the start")
	s.checkDirect()
	for _, r := range s.registrars {
		s.watchers.Go(func() { s.watch(r) })
	}
	t.Cleanup(sync.OnceFunc(func() { close(s.stop); s.watchers.Wait() }))
	return s
}

// serveArgs are those of a registrar that routes to all others and joins them.
func (s *site) serveArgs(h *host) []string {
	args := []string{
		"serve", "--insecure", "--name", h.name, "--http", "127.0.0.1:8400", "--nats-listen", h.ip + ":4222",
		"--nats-cluster-port", "6222", "--gossip", h.ip + ":7946",
	}
	for _, other := range s.hosts {
		if other != h && strings.HasPrefix(other.name, "r") {
			args = append(args, "--nats-routes", "nats://"+other.ip+":6222", "--join", other.ip+":7946")
		}
	}
	return args
}

func (s *site) host(name string) *host {
	return s.hosts[slices.IndexFunc(s.hosts, func(h *host) bool { return h.name == name })]
}

// natsOf returns the URL of some registrars' NATS.
func (s *site) natsOf(registrars ...int) string {
	var urls []string
	for _, i := range registrars {
		urls = append(urls, "nats://"+s.registrars[i].ip+":4222")
	}
	return strings.Join(urls, ",")
}

// startNode starts a run of a node, which takes the place of an earlier one, and
// waits until a registrar has its actor.
func (s *site) startNode(name, join string) *worker {
	s.Helper()
	w := &worker{program: s.host(name).start("node", "run", "--insecure", "--name", name, "--actor", "echo", "--join", join), name: name}
	known := make(map[string]bool)
	for _, old := range s.nodes {
		known[old.uuid] = true
	}
	testkit.Eventually(s.T, "registration of "+name, func() bool {
		for _, r := range s.registrars {
			for _, a := range r.actors() {
				if a.Node.Name == name && !known[a.Node.UUID.String()] {
					w.uuid, w.actor = a.Node.UUID.String(), a.UUID.String()
				}
			}
		}
		return w.uuid != ""
	})
	if old := s.nodes[name]; old != nil {
		s.nodes[name+" "+old.uuid] = old
	}
	s.nodes[name] = w
	return w
}

// kill ends a run as SIGKILL does.
func (s *site) kill(w *worker) {
	s.Helper()
	w.stop(syscall.SIGKILL)
	w.dead = time.Now()
}

// actors returns who is up, nobody if the registrar does not answer.
func (k *keeper) actors() (up []identity.ActorID) {
	_, body, err := k.get("/v1/actors")
	var list struct {
		Actors []struct{ Actor identity.ActorID }
	}
	if err != nil || json.Unmarshal([]byte(body), &list) != nil {
		return nil
	}
	for _, a := range list.Actors {
		up = append(up, a.Actor)
	}
	return up
}

// look returns what the registrar says now.
func (k *keeper) look() (v view, err error) {
	v = view{at: time.Now(), up: make(map[string]bool), nodes: make(map[string]string)}
	var nodes struct {
		Nodes []struct {
			Node  identity.NodeID
			State string
		}
	}
	var status struct{ Degraded string }
	for path, into := range map[string]any{"/v1/nodes": &nodes, "/v1/status": &status} {
		_, body, err := k.get(path)
		if err == nil {
			err = json.Unmarshal([]byte(body), into)
		}
		if err != nil {
			return v, fmt.Errorf("%s: %s: %w", k.name, path, err)
		}
	}
	for _, a := range k.actors() {
		v.up[a.UUID.String()] = true
	}
	for _, n := range nodes.Nodes {
		v.nodes[n.Node.UUID.String()] = n.State
	}
	v.degraded = status.Degraded
	return v, nil
}

// watch keeps what a registrar says, until the site stops.
func (s *site) watch(k *keeper) {
	ticker := time.NewTicker(250 * time.Millisecond)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-s.stop:
			return
		}
		if v, err := k.look(); err == nil { // One that was killed says nothing.
			k.mu.Lock()
			k.views = append(k.views, v)
			k.mu.Unlock()
		}
	}
}

// seen returns what a registrar has said since a time.
func (k *keeper) seen(since time.Time) []view {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(k.views), func(v view) bool { return v.at.Before(since) })
}

// alive returns the actors of the runs that live.
func (s *site) alive() map[string]bool {
	up := make(map[string]bool)
	for _, w := range s.nodes {
		if w.dead.IsZero() {
			up[w.actor] = true
		}
	}
	return up
}

// converge waits until all registrars that run have the table that is the truth,
// for ten seconds at most.
func (s *site) converge(when string, gone ...*keeper) {
	s.Helper()
	begun := time.Now()
	want := s.alive()
	ticker := time.NewTicker(50 * time.Millisecond)
	defer ticker.Stop()
	for ; ; <-ticker.C {
		var wrong []string
		for _, k := range s.registrars {
			if slices.Contains(gone, k) {
				continue
			}
			if v, err := k.look(); err != nil || !maps.Equal(v.up, want) {
				wrong = append(wrong, fmt.Sprintf("%s has %s (%v)", k.name, s.namesOf(v.up), err))
			}
		}
		d := time.Since(begun)
		if len(wrong) == 0 {
			s.Logf("%s: all tables are equal after %v", when, d.Round(10*time.Millisecond))
			return
		}
		if d > 10*time.Second {
			s.Fatalf("%s: after %v, %s; want %s", when, d.Round(time.Millisecond), strings.Join(wrong, ", "), s.namesOf(want))
		}
	}
}

// namesOf names actors by their nodes.
func (s *site) namesOf(actors map[string]bool) string {
	var names []string
	for id := range actors {
		name := "a stranger"
		for _, w := range s.nodes {
			if w.actor == id {
				name = w.name
			}
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return "{" + strings.Join(names, " ") + "}"
}

// lostNobody checks what registrars have said since a time: all of these living
// nodes' actors were up.
func (s *site) lostNobody(since time.Time, registrars []*keeper, nodes ...*worker) {
	s.Helper()
	for _, k := range registrars {
		for _, w := range nodes {
			missed, first := 0, time.Duration(0)
			for _, v := range k.seen(since) {
				if !v.up[w.actor] {
					if missed++; missed == 1 {
						first = v.at.Sub(since)
					}
				}
			}
			if missed > 0 {
				s.Errorf("%s did not list the actor of %s, which was reachable, in %d of %d views, first after %v", k.name, w.name, missed, len(k.seen(since)), first.Round(time.Millisecond))
			}
		}
	}
}

// evictedNobody checks what registrars have said since a time: none of these living
// nodes was evicted.
func (s *site) evictedNobody(since time.Time, registrars []*keeper, nodes ...*worker) {
	s.Helper()
	for _, k := range registrars {
		for _, w := range nodes {
			if i := slices.IndexFunc(k.seen(since), func(v view) bool { return v.nodes[w.uuid] == "evicted" }); i >= 0 {
				s.Errorf("%s evicted %s, which lives, after %v", k.name, w.name, k.seen(since)[i].at.Sub(since).Round(time.Millisecond))
			}
		}
	}
}

// looks waits until so many more looks have ended.
func (s *site) looks(n int) {
	s.Helper()
	for _, line := range s.looker.printed() {
		if strings.Contains(line, `"task":"look"`) {
			n++
		}
	}
	s.looker.prints(n, `"task":"look"`)
}

// foundNoDead checks all that the looker has found: nobody who was dead when the
// look began, and, since a time, everybody of these who live and are reachable. One look
// may miss who is slow to answer, but not the next one, too. No call to one of these may fail.
func (s *site) foundNoDead(since time.Time, reachable ...*worker) {
	s.Helper()
	looks := 0
	longest := time.Duration(0)
	missed := make(map[*worker]int) // In a row.
	for _, line := range s.looker.printed() {
		var e struct {
			Task         string
			Begun, Ended int64
			Found        []string
			Err          string
		}
		if json.Unmarshal([]byte(line), &e) != nil {
			continue
		}
		begun := time.UnixMilli(e.Begun)
		if e.Task == "echo" {
			for _, w := range reachable {
				if begun.After(since) && slices.Contains(e.Found, w.actor) {
					s.Errorf("a call to %s, which was reachable, failed after %v: %s", w.name, begun.Sub(since).Round(time.Millisecond), e.Err)
				}
			}
			continue
		}
		looks++
		longest = max(longest, time.UnixMilli(e.Ended).Sub(begun))
		for _, w := range s.nodes {
			if !w.dead.IsZero() && begun.After(w.dead) && slices.Contains(e.Found, w.actor) {
				s.Errorf("a look found %s %v after its death", w.name, begun.Sub(w.dead).Round(time.Millisecond))
			}
		}
		for _, w := range reachable {
			if !begun.After(since) || !w.dead.IsZero() || slices.Contains(e.Found, w.actor) {
				missed[w] = 0
			} else if missed[w]++; missed[w] > 1 {
				after := begun.Sub(since).Round(time.Millisecond)
				s.Errorf("%d looks in a row missed %s, which was reachable, after %v: %s", missed[w], w.name, after, e.Err)
			}
		}
	}
	s.Logf("%d looks, the longest took %v", looks, longest)
	if looks == 0 {
		s.Error("nobody looked")
	}
}
