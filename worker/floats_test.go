package worker

import "testing"

func TestFrame_hasTheFractionOfAWholeFloat(t *testing.T) {
	t.Parallel()
	f, err := newJob(t.Context(), nil, new(Frame), false).frame(KindResult, []float64{10})
	if err != nil || string(f.Value) != "[10.0]" {
		t.Errorf("got %s, %v; want [10.0]", f.Value, err)
	}
}
