package clustertest_test

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
)

// This file tests how owners share the Max of a kind.

// shared starts a host with room for limit entities, and returns a function with which an owner visits a key.
func (r *rooms) shared(limit int) func(owner, key string, d time.Duration) (visited, error) {
	r.kind.Max = limit
	r.kind.PerOwner = true
	r.kind.Idle = -1
	n := r.host("host")
	return func(owner, key string, d time.Duration) (visited, error) {
		ctx, stop := context.WithTimeout(r.Context(), 5*time.Minute)
		defer stop()
		return visit.Call(n.Internal(door.Key{}).As(ctx, owner, identity.New()), n.Entity("room", key), d)
	}
}

func TestKind_anOwnerWithMoreReplacesItsOwnEntities(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		visitAs := r.shared(4)
		want := func(owner, key string, visits int64) {
			r.Helper()
			if v, err := visitAs(owner, key, 0); err != nil || v.Visits != visits {
				r.Errorf("%s at %s: %d visits, %v; want %d", owner, key, v.Visits, err, visits)
			}
			pass(time.Second)
		}
		for visits := range int64(2) { // An owner who is alone has the whole limit.
			for i := range 4 {
				want("red", strconv.Itoa(i), visits+1)
			}
		}
		want("blue", "a", 1)
		for i := range 10 {
			want("red", "new"+strconv.Itoa(i), 1)
		}
		want("green", "g", 1) // It replaces one of red, although that of blue is older.
		want("blue", "a", 2)
	})
}

func TestKind_anOwnerWithFewReplacesAnyIdleEntity(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		visitAs := r.shared(8)
		for i := range 8 {
			if _, err := visitAs("user"+strconv.Itoa(i), "key"+strconv.Itoa(i), 0); err != nil {
				r.Fatal(err)
			}
		}
		var wg sync.WaitGroup
		defer wg.Wait()
		for key, wantsRoom := range []bool{true, true, false} {
			pass(time.Second)
			wg.Go(func() {
				began := time.Now()
				if _, err := visitAs("red", strconv.Itoa(key), time.Minute); err != nil || (time.Since(began) < 90*time.Second) != wantsRoom {
					r.Errorf("the call of key %d has taken %v: %v", key, time.Since(began), err)
				}
			})
		}
	})
}

func TestKind_aFullHostLeavesAKeyToAnotherNode(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		visitAs := r.shared(4)
		var wg sync.WaitGroup
		defer wg.Wait()
		for i := range 4 {
			wg.Go(func() {
				if _, err := visitAs("red", strconv.Itoa(i), 4*time.Minute); err != nil {
					r.Errorf("a call of red: %v", err)
				}
			})
		}
		pass(time.Second)
		r.Start(cluster.Config{Name: "second", Kinds: []cluster.Kind{r.kind}})
		pass(5 * time.Second)
		for i := range 30 {
			if v, err := visitAs("blue", "b"+strconv.Itoa(i), 0); err != nil || v.Node != "second" {
				r.Errorf("blue is at %q: %v", v.Node, err)
			}
			pass(time.Second)
		}
	})
}

func TestKind_aBusyOwnerDoesNotReplaceTheIdleEntityOfAnother(t *testing.T) {
	t.Parallel()
	inRooms(t, func(r *rooms) {
		visitAs := r.shared(3)
		visitAs("blue", "a", 0)
		pass(time.Second)
		var wg sync.WaitGroup
		for i := range 3 {
			wg.Go(func() {
				if _, err := visitAs("red", strconv.Itoa(i), time.Minute); err != nil {
					r.Errorf("a call of red: %v", err)
				}
			})
		}
		wg.Wait()
		if v, err := visitAs("blue", "a", 0); err != nil || v.Visits != 2 {
			r.Errorf("blue has %d visits, %v; want 2", v.Visits, err)
		}
	})
}
