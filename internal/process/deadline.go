package process

import (
	"errors"
	"runtime"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

// EnforcesDeadlines says whether trees are killed at their deadlines. That takes a shim. On other systems, a deadline
// only keeps late work from beginning.
const EnforcesDeadlines = runtime.GOOS == "linux"

// ProgramID is the ID of [Command].Deadline.
const ProgramID = shim.ProgramID

// ErrExpired is matched by the error for work that must not begin, because its deadline has passed.
var ErrExpired = errors.New("its deadline has passed")
