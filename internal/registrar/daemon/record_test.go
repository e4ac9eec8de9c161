//go:build linux || darwin

package daemon

import (
	"context"
	"errors"
	"net"
	"os"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
)

// A restarter starts a registrar again and again. Its wait after a crash is longer than any test.
type restarter struct {
	*testing.T
	cfg Config
}

// newRestarter returns the registrar of a new cluster, which has stopped in order.
func newRestarter(t *testing.T) *restarter {
	r := &restarter{t, fixed(t, Config{Name: "r", StateDir: t.TempDir(), MaxLease: lease.Max, Fresh: true})}
	r.run(nil)
	r.cfg.Fresh = false
	return r
}

// run starts the registrar, calls meanwhile unless that is nil, and stops it. It reports whether it had to wait.
func (r *restarter) run(meanwhile func(Ready)) (waits bool) {
	r.Helper()
	cfg := r.cfg
	cfg.Started = func(v Votes) { waits = !v.OnNames() }
	ready, stop := start(r.T, cfg)
	if meanwhile != nil {
		meanwhile(ready)
	}
	r.must(stop())
	return waits
}

func (r *restarter) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// hold gets a name for a new node, which releases it only if it is told to.
func (r *restarter) hold(at Ready, releases bool) {
	bus, err := transport.Dial(testkit.Soon(r), transport.DialConfig{URL: at.NATSURL})
	r.must(err)
	node := identity.NodeID{Name: "n", UUID: identity.New()}
	c := lease.NewClient(lease.ClientConfig{Bus: bus, Realm: identity.DefaultRealm, Node: node, Lease: lease.Max})
	h, err := c.Take(testkit.Soon(r), "x", func(error) {}, func(*lease.RefusalError) error { return nil })
	r.must(err)
	if releases {
		h.Release("done")
	}
	c.Close(testkit.Soon(r))
	r.must(bus.Close())
}

func TestRegistrar_waitsForLeasesOnlyIfItMust(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		waits  bool
		before func(*restarter)
	}{
		"a name was given back": {false, func(r *restarter) { r.run(func(at Ready) { r.hold(at, true) }) }},
		"a start has failed": {false, func(r *restarter) {
			taken, err := net.Listen("tcp", r.cfg.HTTP)
			r.must(err)
			if err := Registrar(context.Background(), r.cfg); !errors.As(err, new(*ListenError)) {
				r.Fatal(err)
			}
			r.must(taken.Close())
		}},
		"a node holds a name": {true, func(r *restarter) { r.run(func(at Ready) { r.hold(at, false) }) }},
		"a stop during the wait": {true, func(r *restarter) {
			r.run(func(at Ready) { r.hold(at, false) })
			r.run(nil)
		}},
		"an earlier release has run": {true, func(r *restarter) {
			dir, err := statedir.Open(r.cfg.StateDir)
			r.must(err)
			lock, err := dir.File(StateFile).Lock()
			r.must(err)
			r.must(lock.Close())
		}},
		"a copy": {true, func(r *restarter) {
			original := r.cfg.StateDir
			r.cfg.StateDir = r.TempDir()
			r.must(os.CopyFS(r.cfg.StateDir, os.DirFS(original)))
		}},
		"one of three": {true, func(r *restarter) { r.cfg.Voters = 3 }},
		"a new cluster on a free port has run": {true, func(r *restarter) {
			elsewhere := restarter{r.T, r.cfg}
			elsewhere.cfg.Fresh, elsewhere.cfg.NATSListen = true, anyPort
			elsewhere.run(nil)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRestarter(t)
			c.before(r)
			if got := r.run(nil); got != c.waits {
				t.Errorf("it waits: %v", got)
			}
		})
	}
}
