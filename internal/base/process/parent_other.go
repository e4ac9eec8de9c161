//go:build !linux

package process

import (
	"context"
	"errors"
	"os"
)

// CanFork always returns an error on these systems.
func CanFork() error { return errors.New("it needs Linux") }

// StartParent always fails on these systems.
func (g *Group) StartParent(_ context.Context, _ Command, answers *os.File) (*Parent, error) {
	closeAll(answers)
	return nil, CanFork()
}

// Release always fails on these systems.
func (p *Parent) Release(context.Context) error { return CanFork() }

// IsOutdated always reports false on these systems.
func (p *Parent) IsOutdated() bool { return false }
