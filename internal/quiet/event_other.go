//go:build !linux

package quiet

import "os"

func newEvent() *os.File { return nil }

func signal(uintptr) {}
