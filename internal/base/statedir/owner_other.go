//go:build !unix

package statedir

import "os"

// giveToOwner does nothing here. On Unix, it gives a file to the owner of its directory.
func giveToOwner(_, _ string) error { return nil }

// belongsTo reports true here. On Unix, it tells whether a file belongs to the user with that id.
func belongsTo(os.FileInfo, int) bool { return true }
