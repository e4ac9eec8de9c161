//go:build !unix

package statedir

import "os"

// giveToOwner does nothing: only Unix has such owners.
func giveToOwner(_, _ string) error { return nil }

// isOwn reports true: only Unix has such owners.
func isOwn(os.FileInfo) bool { return true }
