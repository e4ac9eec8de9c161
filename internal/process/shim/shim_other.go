//go:build !linux

package shim

import "os"

// Main prints an error and exits, because shims exist only on Linux.
func Main() {
	_, _ = os.Stderr.WriteString(errUsage.Error() + ", and on Linux\n")
	os.Exit(2)
}

// Do calls f. Programs have no other users here.
func (*User) Do(f func() error) error { return f() }
