package fairbox

import (
	"slices"
	"testing"
)

func TestBox_aFloodDisplacesAndDelaysNoOtherSource(t *testing.T) {
	t.Parallel()
	b := New[int](100)
	b.Add("rare", -1, 10)
	for i := range 1000 {
		b.Add("flood", i, 10)
	}
	b.Add("late", -2, 10)
	if got, want := b.Take(4, 1000), []int{-1, 999, -2, 998}; !slices.Equal(got, want) {
		t.Errorf("Take = %v, want %v", got, want)
	}
	b.Done(1)
	if got := b.Take(100, 15); len(got) != 2 {
		t.Errorf("Take of 15 bytes = %v, want two values", got)
	}
	b.Done(0)
	if left, dropped := len(b.Take(100, 1000)), b.Dropped(); left != 4 || dropped != 993 {
		t.Errorf("%d are left and %d dropped, want 4 and 993", left, dropped)
	}
}
