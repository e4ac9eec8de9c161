package testkit

import (
	"context"
	"testing"
	"time"
)

// Soon returns a ctx to connect with, which ends with the test, or after a minute: without a
// deadline, who connects gives up after 5 seconds, and a loaded machine may need more.
func Soon(t testing.TB) context.Context {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(stop)
	return ctx
}

// Hears reports whether want comes from told within a second. What comes before it is lost.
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
