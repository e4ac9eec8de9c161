//go:build unix && (!linux || race)

package quiet

import "syscall"

// The race detector learns from package syscall that a write happens before its read.

// Read is [syscall.Read] for a descriptor that never blocks.
func Read(fd uintptr, b []byte) (int, error) { return syscall.Read(int(fd), b) }

// Write is [syscall.Write] for a descriptor that never blocks.
func Write(fd uintptr, b []byte) (int, error) { return syscall.Write(int(fd), b) }
