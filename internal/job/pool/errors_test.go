package pool

import (
	"strings"
	"testing"
)

func TestReplacedError_hasTheReasonOnlyForTheOwnerOfTheCanceledJob(t *testing.T) {
	t.Parallel()
	e := &ReplacedError{Canceller: "omar", Reason: "bad password", owner: "ann"}
	for owner, end := range map[string]string{"ann": "canceled by omar: bad password", "bob": "canceled by omar"} {
		if got := e.toldTo(owner).Error(); !strings.HasSuffix(got, end) {
			t.Errorf("%s is told %q, want the end %q", owner, got, end)
		}
	}
}
