package integration_test

import (
	"errors"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

func childOf(parent identity.UUID) func(*job.Spec) {
	return func(s *job.Spec) { s.Parent = parent }
}

func TestStop_endsATreeOnlyOnRequest(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		p, err := f.add("a").node.Spawn(f.Context(), "math", endpoints...)
		f.cluster.check(err)
		math := f.Node.Portal(p.ID())
		root := f.submit(jobSpec(longJob))
		child := f.submitWith(longJob, childOf(root.ID))
		spec := job.Spec{Endpoint: "sleep", Arg: []byte("1000"), Unattended: runs.Forever, Parent: child.ID}
		unqueued, err := f.Starter().Start(f.as("alice"), math, spec)
		f.cluster.check(err)
		f.submitWith(longJob, childOf(unqueued.ID))

		order := runs.Order{ID: root.ID.String(), Tree: true, May: func(string) error { return cluster.ErrMisuse }}
		if _, err := f.Stop(f.as("bob"), order); !errors.Is(err, cluster.ErrMisuse) {
			f.Errorf("a cancel without the right: got %v", err)
		}
		if s, err := f.Stop(f.as("bob"), runs.Order{ID: order.ID}); err != nil || s.GoOn != 3 {
			f.Errorf("a plain cancel: %v, %v", s, err)
		}
		if tree, err := f.AwaitTree(f.Context(), root, time.Second); err != nil || tree != (runs.Tree{Open: 3, Failed: 1}) {
			f.Errorf("after it, the tree is %+v, %v", tree, err)
		}
		order.May = nil
		if s, err := f.Stop(f.as("bob"), order); err != nil || s.Descendants != 3 || s.HadEnded {
			f.Errorf("the cancel of the tree: %v, %v", s, err)
		}
		if tree, err := f.AwaitTree(f.Context(), root, 0); err != nil || tree != (runs.Tree{Failed: 4, Over: true}) {
			f.Errorf("after it, the tree is %+v, %v", tree, err)
		}
		if _, err := f.Starter().Start(f.as("alice"), math, spec); !queue.IsRefused(err, queue.Stopped) {
			f.Errorf("a start in the canceled tree: got %v", err)
		}
	})
}

func TestAwaitTree_waitsForAllDescendants(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		f.add("a")
		root := f.submit(jobSpec(0))
		last := f.submitWith(2, childOf(f.submitWith(1, childOf(root.ID)).ID))
		tree, err := f.AwaitTree(f.Context(), root, time.Minute)
		if last = f.current(last); err != nil || tree != (runs.Tree{Over: true}) || !last.IsOver() {
			f.Errorf("the tree is %+v, %v, and its last run is %s", tree, err, last.State)
		}
	})
}

func TestStop_claimsNoEndOfATreeOnASilentNode(t *testing.T) {
	inStoredFarm(t, func(f *storedFarm) {
		m, endedJob := f.add("a"), identity.New()
		run, err := f.Attacher().Begun(f.Context(), f.submitWith(longJob, childOf(endedJob)))
		f.cluster.check(err)
		f.cluster.Isolate(m.node)
		if s, err := f.Stop(f.as("bob"), runs.Order{ID: endedJob.String(), Tree: true}); !errors.Is(err, cluster.ErrUnreachable) {
			f.Errorf("the cancel: %v, %v; want ErrUnreachable", s, err)
		}
		f.cluster.Heal()
		time.Sleep(30 * time.Second)
		if now := f.current(run); now.Canceller.Name != "bob" {
			f.Errorf("when its node is back, the run is %s", now.Verdict())
		}
	})
}

func TestAwaitTree_includesASharedRunWhichItsCancelSpares(t *testing.T) {
	t.Parallel()
	for name, once := range map[string]func(*job.Spec){
		"unique": func(s *job.Spec) { s.Unique = "logo" },
		"key":    func(s *job.Spec) { s.SetKey("alice", "logo", [][32]byte{{1}}) },
	} {
		t.Run(name, func(t *testing.T) {
			inStoredFarm(t, func(f *storedFarm) {
				f.add("a")
				root := f.submit(jobSpec(0))
				f.verdict(root)
				shared := f.submitWith(longJob, once)
				f.submitWith(longJob, func(s *job.Spec) {
					once(s)
					s.Parent = root.ID
				})
				_, err := f.Stop(f.as("alice"), runs.Order{ID: root.ID.String(), Tree: true})
				f.cluster.check(err)
				if tree, err := f.AwaitTree(f.Context(), root, time.Second); err != nil || tree != (runs.Tree{Open: 1}) {
					f.Errorf("while the shared run works, the tree is %+v, %v", tree, err)
				}
				_, err = f.Stop(f.as("alice"), runs.Order{ID: shared.ID.String()})
				f.cluster.check(err)
				if tree, err := f.AwaitTree(f.Context(), root, time.Minute); err != nil || tree != (runs.Tree{Failed: 1, Over: true}) {
					f.Errorf("after its cancel, the tree is %+v, %v", tree, err)
				}
			})
		})
	}
}
