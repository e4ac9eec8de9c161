//go:build unix

package pool

import (
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/worker"
)

func TestEncode_givesWholeFloatsOfGoOnlyToWorkersThatTakeThem(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		feature      worker.Feature
		format, want string
	}{
		{worker.FeaturePing, tagged.FormatGo, `[3,"3.0"]`},
		{worker.FeaturePing, tagged.FormatPlain, `[3.0,"3.0"]`},
		{worker.FeatureFloats, tagged.FormatGo, `[3.0,"3.0"]`},
		{worker.FeatureNumbers, tagged.FormatGo, `[3.0,"3.0"]`},
	} {
		w := &proc{features: []worker.Feature{c.feature}}
		if got, _, err := w.encode(payload{JSON: []byte(`[3.0,"3.0"]`)}, c.format); err != nil || string(got) != c.want {
			t.Errorf("a worker with %q gets %s, %v in the format %s; want %s", c.feature, got, err, c.format, c.want)
		}
	}
}

func TestHTTP_getsWholeFloatsOfGoAsIntegers(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Workers: 1}.asServer())
	got, err := cluster.Func[[]float64, echoed]("echo").Call(s.ctx(), s.to, []float64{10, 1.5})
	if want := "[10,1.5]"; got.Body != want || err != nil {
		t.Errorf("the server got %s, %v; want %s", got.Body, err, want)
	}
}
