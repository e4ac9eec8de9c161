package testkit

import (
	"context"
	"testing"
	"time"
)

// Soon returns a context for connecting, which ends with the test or after [Timeout]. Without a deadline, connecting
// times out after 5 seconds, which can be too short on a loaded machine.
func Soon(t testing.TB) context.Context {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), Timeout)
	t.Cleanup(stop)
	return ctx
}

// Hears reports whether want arrives on told within a second. It discards earlier values.
func Hears(told <-chan string, want string) bool {
	for late := time.After(time.Second); ; {
		select {
		case got := <-told:
			if got == want {
				return true
			}
		case <-late:
			return false
		}
	}
}
