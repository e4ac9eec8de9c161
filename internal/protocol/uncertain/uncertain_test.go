package uncertain

import (
	"errors"
	"testing"

	"github.com/tandem-actors/tandem/fault"
)

func TestBecause_keepsTheReasonOfAMessage(t *testing.T) {
	t.Parallel()
	for _, reason := range []string{"", "100% of the nodes are silent"} {
		if err := Because(reason); Reason(err) != reason || (err == nil) != (reason == "") {
			t.Errorf("%q became %v", reason, err)
		}
	}
}

func TestErrorf_matchesItsCauseAndUnreachable(t *testing.T) {
	t.Parallel()
	err := Errorf("it may exist: %w", fault.ErrNotFound)
	if !errors.Is(err, fault.ErrNotFound) || !errors.Is(err, fault.ErrUnreachable) || !errors.As(err, new(*Error)) {
		t.Errorf("got %#v", err)
	}
}
