package manager

import (
	"context"
	"testing"
)

func TestMismatch_returnsARunThatForbidsARetryUnlessItIsCanceled(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	r := &run{ctx: ctx, isMismatch: true, noRetry: true, output: new(output), assignment: &assignment{mayMismatch: true}}
	if !r.mayGoToOtherCode() {
		t.Error("a run whose argument a pool has refused does not return to the queue")
	}
	cancel()
	if r.mayGoToOtherCode() {
		t.Error("a canceled run returns to the queue")
	}
}
