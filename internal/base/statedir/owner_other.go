//go:build !unix

package statedir

import "os"

// giveToOwner does nothing here. On Unix, it gives a file to the owner of its directory.
func giveToOwner(_, _ string) error { return nil }

// isOwn reports true here. On Unix, it tells whether a file belongs to the user of this process.
func isOwn(os.FileInfo) bool { return true }
