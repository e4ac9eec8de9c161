//go:build !linux

package store

// releasePages does nothing. Only on Linux does it take the mapped pages of the file out of the resident memory.
func releasePages(uintptr, int64) {}
