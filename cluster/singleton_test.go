package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/transport"
)

// Every node of a cluster can run this code, and one of them ticks.
func ExampleNode_Singleton() {
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	err = node.Singleton(ctx, "scheduler", func(ctx context.Context) error {
		var box cluster.Mailbox
		return box.Every(ctx, 10*time.Millisecond, func(context.Context) error {
			fmt.Println("tick")
			return errors.New("one tick is enough") // Singleton returns it, and another node gets the name.
		})
	})
	fmt.Println(err)
	// Output:
	// tick
	// one tick is enough
}

// A fencedStore stands for a database. It refuses lower fencing numbers than it has seen.
type fencedStore struct {
	mu    sync.Mutex
	fence uint64
	value int
}

// Load also raises the fence, so an earlier holder cannot write after its successor has read.
func (s *fencedStore) Load(fence uint64) (value int, err error) {
	err = s.fenced(fence, func() { value = s.value })
	return value, err
}

func (s *fencedStore) Save(fence uint64, value int) error {
	return s.fenced(fence, func() { s.value = value })
}

func (s *fencedStore) fenced(fence uint64, f func()) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if fence < s.fence {
		return errors.New("a later term has the state")
	}
	s.fence = fence
	f()
	return nil
}

// Each term loads the state, and saves it before it answers. A write of an earlier term is refused.
func ExampleFence() {
	ctx := context.Background()
	node, err := cluster.Start(ctx, cluster.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	const Next = cluster.Func[cluster.None, int]("next")
	store := new(fencedStore)
	var fences []uint64
	for range 2 {
		err = node.Singleton(ctx, "tickets", func(ctx context.Context) error {
			fence, _ := cluster.Fence(ctx)
			fences = append(fences, fence)
			last, err := store.Load(fence)
			if err != nil {
				return err
			}
			var box cluster.Mailbox
			_, err = node.Spawn(ctx, "tickets", box.Serve(Next.Serve(func(context.Context, cluster.None) (int, error) {
				last++
				return last, store.Save(fence, last)
			}))...)
			if err != nil {
				return err
			}
			fmt.Println(Next.Call(ctx, node.Named("tickets"), cluster.None{}))
			return nil // A real singleton waits for the end of its actor here, with Portal.Wait.
		})
		if err != nil {
			log.Fatal(err)
		}
	}
	fmt.Println(store.Save(fences[0], 0))
	// Output:
	// 1 <nil>
	// 2 <nil>
	// a later term has the state
}

// A registrar without a voter grants no names.
func TestSingleton_saysThatNoRegistrarGrantsNames(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fabric := transport.NewMemory()
		bus := fabric.Attach()
		defer bus.Close()
		r, err := discovery.NewRegistrar(t.Context(), discovery.RegistrarConfig{Bus: bus, Fresh: true})
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close(t.Context())
		n, err := cluster.Start(t.Context(), cluster.Config{Bus: fabric.Attach(), Kinds: []cluster.Kind{Account}})
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		err = n.Singleton(t.Context(), "one", func(context.Context) error { return nil })
		if !errors.Is(err, cluster.ErrUnreachable) || !strings.Contains(err.Error(), "no registrar answers that grants names") {
			t.Errorf("Singleton() = %v", err)
		}
		_, err = Greet.Call(t.Context(), n.Entity(Account.Name, "ann"), "")
		if !errors.Is(err, cluster.ErrUnreachable) || !strings.Contains(err.Error(), "no registrar answers that grants names") {
			t.Errorf("a call to an entity: %v", err)
		}
	})
}

func TestConfig_refusesAShortLease(t *testing.T) {
	t.Parallel()
	for _, lease := range []time.Duration{-time.Second, 10} {
		if _, err := cluster.Start(t.Context(), cluster.Config{Lease: lease}); err == nil || !strings.Contains(err.Error(), "Lease") {
			t.Errorf("with a Lease of %v: %v", lease, err)
		}
	}
}
