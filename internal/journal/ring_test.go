package journal

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/tandem-actors/tandem/identity"
)

func numbers[T any](entries []Entry[T]) (all []uint64) {
	for _, e := range entries {
		all = append(all, e.N)
	}
	return all
}

// A ring is compared with a plain list of all that was added.
func TestRing_keepsTheLastOfEitherKind(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		size, routine := rapid.IntRange(1, 5).Draw(t, "size"), rapid.IntRange(0, 5).Draw(t, "routine")
		r := NewRing[bool](size, routine)
		added := rapid.SliceOfN(rapid.Bool(), 0, 30).Draw(t, "routine ones")
		kept := map[bool][]uint64{}
		for i, isRoutine := range added {
			r.Add(&isRoutine, isRoutine)
			kept[isRoutine] = append(kept[isRoutine], uint64(i+1))
		}
		last := uint64(len(added))
		lost := uint64(0) // The last that mattered and is gone.
		if n := len(kept[false]) - size; n > 0 {
			lost = kept[false][n-1]
		}
		kept[false] = kept[false][max(0, len(kept[false])-size):]
		kept[true] = kept[true][max(0, len(kept[true])-routine):]
		want := slices.Sorted(slices.Values(slices.Concat(kept[false], kept[true])))
		if got := numbers(r.All()); !slices.Equal(got, want) {
			t.Fatalf("All: %v, want %v", got, want)
		}
		if r.Last() != last {
			t.Fatalf("Last: %d, want %d", r.Last(), last)
		}

		n := rapid.Uint64Range(0, last+1).Draw(t, "after")
		limit := rapid.IntRange(1, 10).Draw(t, "limit")
		var after []uint64
		for _, k := range want {
			if k > n {
				after = append(after, k)
			}
		}
		news := r.Since(n, limit)
		if news.Missed != (n > last || n < lost) {
			t.Fatalf("Since(%d): missed %v, though %v of %d are kept", n, news.Missed, after, last)
		}
		if got := numbers(news.Entries); !news.Missed && !slices.Equal(got, after[:min(limit, len(after))]) {
			t.Fatalf("Since(%d, %d): %v, want %v", n, limit, got, after)
		}

		upTo := rapid.Uint64Range(n, last+1).Draw(t, "up to")
		entries, to := r.Digest(n, upTo, limit, 2)
		got := numbers(entries)
		for _, k := range kept[false] {
			if (k > n && k <= to) != slices.Contains(got, k) {
				t.Fatalf("Digest(%d, %d, %d): %v up to %d, kept %v", n, upTo, limit, got, to, kept)
			}
		}
		if to > upTo || to < min(upTo, last) && len(got) < limit || !slices.IsSorted(got) || len(got) > limit+2 {
			t.Fatalf("Digest(%d, %d, %d): %v up to %d", n, upTo, limit, got, to)
		}
	})
}

func TestRing_wakesWaitingReaders(t *testing.T) {
	r := NewRing[int](2, 0)
	changed := r.Since(0, 9).Changed
	r.Add(new(int), false)
	<-changed
	if news := r.Since(0, 9); len(news.Entries) != 1 || news.Changed != nil {
		t.Errorf("got %+v, want the value", news)
	}
	r.Skip(7)
	if news := r.Since(1, 9); !news.Missed || r.Since(7, 9).Missed {
		t.Errorf("after a gap: %+v", news)
	}
	changed = r.Since(7, 9).Changed
	r.Close()
	r.Close()
	<-changed
	<-r.Since(7, 9).Changed
	if !r.Since(7, 9).Closed {
		t.Error("it is not closed")
	}
}

// Adding to a full ring allocates nothing, so that recording events does not slow its caller.
func TestNode_addAllocatesNothing(t *testing.T) {
	n := NewNode(identity.NodeID{Name: "n", UUID: identity.New()})
	for range nodeSize + nodeRoutine {
		n.Add(&Event{Kind: ContextOpened})
	}
	if allocs := testing.AllocsPerRun(100, func() { n.Add(&Event{Kind: ContextOpened}) }); allocs > 0 {
		t.Errorf("%v allocations", allocs)
	}
}
