package testkit

import (
	"testing"
	"time"
)

// Timeout is how long a test waits for something that must happen. It only ends a test that would otherwise hang,
// so it is long enough for a heavily loaded machine.
const Timeout = 2 * time.Minute

// Receive returns the next value from c. It fails the test if none arrives within [Timeout].
func Receive[T any](t testing.TB, what string, c <-chan T) (v T) {
	t.Helper()
	timeout := time.NewTimer(Timeout)
	defer timeout.Stop()
	select {
	case v = <-c:
	case <-timeout.C:
		t.Fatalf("%s: nothing within %v", what, Timeout)
	}
	return v
}

// Eventually calls holds until it returns true. It fails the test if that takes longer than [Timeout].
func Eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	if !poll(holds) {
		t.Fatalf("%s: not within %v", what, Timeout)
	}
}

// Retry calls try until it returns nil. After [Timeout], it fails the test with the last error.
func Retry(t testing.TB, try func() error) {
	t.Helper()
	var err error
	if !poll(func() bool { err = try(); return err == nil }) {
		t.Fatalf("after %v: %v", Timeout, err)
	}
}

// poll reports whether holds returns true within Timeout. The pause between calls grows with the time waited,
// so a short wait ends promptly and a long one costs little.
func poll(holds func() bool) bool {
	for start := time.Now(); !holds(); {
		waited := time.Since(start)
		if waited > Timeout {
			return false
		}
		<-time.After(min(max(waited/10, time.Millisecond), 100*time.Millisecond))
	}
	return true
}

// SkipIfShort skips a slow test under go test -short.
func SkipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("too slow for -short")
	}
}
