package replica

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/link/finding/findingtest"
)

// That warning is for a group that works. Beside the fault, it would be a second and different advice.
func TestStatus_suggestsNoReplacementWithoutAMajority(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		r[1].stop()
		r[2].stop()
		lone := w.restart(r[0])
		for range 5 {
			w.pass(time.Second)
			if problem := lone.Status().Problem; problem != nil && strings.Contains(problem.Error(), "another in its place") {
				w.Fatal(problem)
			}
		}
		w.wantProblem(lone, "only 1 of 3 registrars answer", false)
	})
}

func TestUsable_hasTheFindingsOfItsTexts(t *testing.T) {
	t.Parallel()
	findingtest.Check(t, fmt.Errorf("registrar a cannot serve: %w", errCannotWrite), finding.CannotWrite)
	findingtest.Check(t, fmt.Errorf("registrar a cannot serve: %w", errNoCommit), finding.CannotServe)
}

func TestUnavailable_hasTheFindingsOfItsTexts(t *testing.T) {
	t.Parallel()
	var s Store
	s.view.Store(&view{self: hello{Registrar: Registrar{ID: identity.New()}}})
	findingtest.Check(t, s.unavailable(), finding.CannotWrite)
}
