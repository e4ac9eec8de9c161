//go:build !linux

package store

// releasePages leaves the mapped pages to the system.
func releasePages(uintptr, int64) {}
