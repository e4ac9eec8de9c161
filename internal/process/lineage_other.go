//go:build !linux

package process

import (
	"context"
	"errors"
	"fmt"
	"os"
)

// OwnLineage returns the lineage of this process.
func OwnLineage() Lineage { return Lineage{Boot: BootID(), PID: os.Getpid(), Tmp: os.TempDir()} }

// endProcesses always fails here. On Linux, it finds and kills the processes that a lineage has left.
func (Lineage) endProcesses(context.Context) (int, error) {
	return 0, fmt.Errorf("%w: %w", ErrCannotTell, errors.ErrUnsupported)
}

// LockLineage does nothing here. On Linux, it lets another container tell when the lineage has ended.
func LockLineage(string) error { return nil }
