//go:build !linux || !(amd64 || arm64)

package worker

// This system has no way to show that a signal has arrived without handling it.

func setTraps() {}

func trapped() string { return "" }
