//go:build !linux

package memlimit

// ReleaseCode does nothing here. On Linux, it frees the memory of code that a server has needed only for its start.
func ReleaseCode() {}
