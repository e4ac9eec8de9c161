//go:build !linux

package process

import (
	"context"
	"errors"
	"os"
)

// CanFork returns why this process cannot use a [Parent], which forks programs so that they need not load again.
func CanFork() error { return errors.New("it needs Linux") }

// StartParent closes answers and fails. On Linux, it starts a [Parent].
func (g *Group) StartParent(_ context.Context, _ Command, answers *os.File) (*Parent, error) {
	closeAll(answers)
	return nil, CanFork()
}

// Release always fails here. On Linux, it lets a parent that is ready begin to fork.
func (p *Parent) Release(context.Context) error { return CanFork() }

// IsOutdated reports false. On Linux, it tells whether a new program would see other files than the forks of p do.
func (p *Parent) IsOutdated() bool { return false }
