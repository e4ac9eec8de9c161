package worker

import (
	"strings"
	"testing"
)

func TestAfter_saysWhyTheNodeOffersNoResults(t *testing.T) {
	t.Parallel()
	for problem, want := range map[string]string{"": "no address for them", "no port": "no port"} {
		j := newJob(t.Context(), nil, &Frame{AfterProblem: problem}, false)
		if _, err := j.getAfter(t.Context(), "results", 0); err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("with the problem %q: got %v, want %q", problem, err, want)
		}
	}
}
