package runs

import (
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

func TestStoredRequest_hasWholeFloatsOfGoOnlyForCurrentNodes(t *testing.T) {
	t.Parallel()
	long := `"` + strings.Repeat("1.0 ", 100) + `"`
	for _, c := range []struct{ format, arg, earlier string }{
		{tagged.FormatGo, `3.0`, `3`},
		{tagged.FormatGo, `{"1.0":[1.0,-0.0,2,1.05,10.0],"b":` + long + `,"c":7.0}`, `{"1.0":[1,-0,2,1.05,10],"b":` + long + `,"c":7}`},
		{tagged.FormatGo, `[1.5]`, `[1.5]`},
		{tagged.FormatPlain, `[3.0]`, `[3.0]`},
	} {
		add := (&Addition{Actor: "pool", Spec: job.Spec{Arg: []byte(c.arg), Format: c.format}}).Inline(t.Context())
		var earlier struct{ Spec job.Spec }
		if err := queue.Unmarshal(add.Waiting.Request, &earlier); err != nil || string(earlier.Spec.Arg) != c.earlier {
			t.Errorf("a node of release 0.6 reads %s, %v; want %s", earlier.Spec.Arg, err, c.earlier)
		}
		if got, err := RequestOf(t.Context(), nil, &add.Waiting); err != nil || string(got.Spec.Arg) != c.arg {
			t.Errorf("a current node reads %s, %v; want %s", got.Spec.Arg, err, c.arg)
		}
	}
	for _, places := range []string{"\x02", "\x80"} {
		damaged := queue.Marshal(StoredRequest{Spec: job.Spec{Arg: []byte("3")}, Fractions: []byte(places)})
		if got, err := RequestOf(t.Context(), nil, &queue.Waiting{Request: damaged}); err == nil {
			t.Errorf("the damaged places %q give %s", places, got.Spec.Arg)
		}
	}
}
