package nurseries

import (
	"bytes"
	"runtime/debug"

	"github.com/tandem-actors/tandem/internal/actor/shutdown"
)

// runActorTask runs f and then end under [shutdown.Guard], in a stack frame that [IsActorTask] finds.
func runActorTask(f func() error, end func(error)) { shutdown.Guard(f, end) }

// IsActorTask reports whether the calling goroutine is a task of a nursery within an actor. It is for callers without a ctx.
func IsActorTask() bool { return bytes.Contains(debug.Stack(), []byte("nurseries.runActorTask(")) }
