package pool

import (
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/worker"
)

func FuzzParseRun(f *testing.F) {
	f.Add([]byte(`{"args":["-v"],"stdin":"text"}`))
	f.Add([]byte(`{"args":["\u0000"]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		if r, err := ParseRun(data); err == nil && strings.Contains(strings.Join(r.Args, ""), "\x00") {
			t.Errorf("no program can get the arguments %q", r.Args)
		}
	})
}

func FuzzParseProgress(f *testing.F) {
	f.Add([]byte(`{"done":1,"total":2}`))
	f.Add([]byte(`{"done":-1}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		if p, err := ParseProgress(&worker.Frame{Value: data}); err == nil && min(p.Done, p.Total) < 0 {
			t.Errorf("%+v was accepted", p)
		}
	})
}
