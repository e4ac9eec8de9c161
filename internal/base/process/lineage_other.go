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

func (Lineage) endProcesses(context.Context) (int, error) {
	return 0, fmt.Errorf("%w: %w", ErrCannotTell, errors.ErrUnsupported)
}
