//go:build !linux

package notes

import "os"

// reserve does nothing here. On Linux, it sets aside room, so that notes can still be written when the disk is full.
func reserve(*os.File, int64) {}
