package manager

import (
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/journal"
)

func TestAssigned_endsWithoutASearchForWorkThatReturned(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) { // Its registrar cannot search.
		d := w.offerSpec(job.Spec{Endpoint: "count", Arg: []byte("3"), Options: runopt.Options{Group: "deploy"}})
		if _, ended := d.heard(); len(ended) != 1 || ended[0].Run.State != journal.RunOK {
			w.Errorf("the ends are %+v, want one success", ended)
		}
	})
}

func TestAssigned_failsIfItsArgumentCanNeverFit(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{OwnerArgs: 3}, func(w *world) {
		returned, ended := w.offer("count", 0).heard()
		if len(returned) > 0 || len(ended) != 1 {
			w.Fatalf("the node returns %v, and the ends are %+v", returned, ended)
		}
		if end := ended[0]; !end.NoRetry || !strings.Contains(end.Run.Reason, "limits.owner_memory") {
			w.Errorf("the end is %+v, want a final one that names the limit", end)
		}
	})
}
