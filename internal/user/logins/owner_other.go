//go:build !unix

package logins

import "io/fs"

// isOwn reports true, because a new file gets the rights of its directory here.
func isOwn(fs.FileInfo) bool { return true }
