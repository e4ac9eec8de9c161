package worker

import "testing"

func TestFrame_hasAFractionOnlyForANodeThatNamesFormats(t *testing.T) {
	t.Parallel()
	for format, want := range map[string]Frame{"": {Value: []byte("[10]")}, "plain": {Value: []byte("[10.0]"), Format: "go"}} {
		j := newJob(t.Context(), nil, &Frame{Format: format}, false)
		f, err := j.frame(KindResult, []float64{10})
		if err != nil || string(f.Value) != string(want.Value) || f.Format != want.Format {
			t.Errorf("a call with the format %q gets %s in %q, %v; want %s in %q", format, f.Value, f.Format, err, want.Value, want.Format)
		}
	}
}
