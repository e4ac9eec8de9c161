package pool

import (
	"cmp"
	"fmt"
	"log/slog"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/tandem-actors/tandem/internal/process"
)

// Limits bound one program with all processes that it starts. Zero fields have no effect.
type Limits struct {
	// Memory is the most memory for all processes of a job together. They get no swap.
	Memory Bytes `yaml:"memory"`
	// Processes is the most processes of a job. Each thread counts as a process.
	Processes int `yaml:"processes"`
}

const (
	minMemory    = 4 << 20   // With less, hardly any program starts.
	maxProcesses = 1<<22 - 1 // Linux has no more process ids.
)

// checkRights calls wrong for each mistake in the settings that restrict jobs: the inherited variables, the user, and
// the limits.
func (c Config) checkRights(wrong func(format string, args ...any)) {
	checkPatterns("inherit", c.Inherit, wrong)
	// The user may be a range of ids, so that each worker has its own. If Workers is zero, each entry of Slots gives
	// one worker. Without Slots, the default shrinks to fit the range.
	if user, err := c.user(); err != nil {
		wrong("user: %w", err)
	} else if user.IsRange() && user.Count()/2 < max(1, cmp.Or(c.Workers, len(c.Slots))) {
		wrong("user: the range %s is too small; each worker needs two ids, because it is replaced while it ends", c.User)
	}
	if m := c.Limits.Memory; m != 0 && m < minMemory {
		wrong("limits.memory: %d bytes are too little; give at least 4MiB", m)
	}
	if c.Limits.Processes < 0 {
		wrong("limits.processes: negative; leave it out for no limit")
	}
}

// user returns who jobs run as, or nil for the user of the node.
func (c Config) user() (*process.User, error) {
	if c.User == "" {
		return nil, nil
	}
	return process.LookupUser(c.User)
}

// Prepare readies this process to restrict jobs as c says. If it cannot, the error names the setting and
// says what is missing. [Start] does this, too. A process that starts nodes calls it beforehand, so that
// they inherit a control group that is set up for limits. A node could not set up a group that it shares with others.
func (c Config) Prepare() (*process.Restrictions, error) {
	user, err := c.user()
	if err != nil {
		return nil, fmt.Errorf("user: %w", err)
	}
	// Linux has no more than maxProcesses process ids.
	r := process.Restrictions{Inherit: c.Inherit, User: user, Tmp: c.hasTmp(), Memory: int64(c.Limits.Memory), Processes: int64(min(c.Limits.Processes, maxProcesses))}
	// Jobs must not inherit the variables that would let them act with the login of the node's operator.
	r.Withhold = c.withheld()
	r.Hiding = c.hiding()
	// Each restriction is prepared alone, so that an error can name its setting.
	for _, setting := range []struct {
		name    string
		prepare func() error
	}{
		{"inherit", process.Restrictions{Inherit: r.Inherit, Withhold: c.withheldSecrets()}.Prepare},
		{"user", process.Restrictions{User: user}.Prepare},
		{"user", func() error { return c.checkAccess(user) }},
		{"--hide-keys", process.Restrictions{User: user, Hiding: r.Hiding}.Prepare}, // It may move the temporary directory.
		{"tmp", process.Restrictions{User: user, Tmp: r.Tmp}.Prepare},
		{"limits.memory", process.Restrictions{Memory: r.Memory}.Prepare},
		{"limits.processes", process.Restrictions{Processes: r.Processes}.Prepare},
	} {
		if err := setting.prepare(); err != nil {
			return nil, &UnenforceableError{setting.name, err}
		}
	}
	return &r, nil
}

// An UnenforceableError says why this process cannot enforce a setting of a pool.
type UnenforceableError struct {
	Setting string
	Err     error
}

// Error names the setting, and says what is missing.
func (e *UnenforceableError) Error() string {
	return fmt.Sprintf("%s cannot be enforced: %v", e.Setting, e.Err)
}

// Permissions to a file.
const (
	mayExecute = 1
	mayRead    = 4
)

// checkAccess returns an error if user cannot enter the working directory or run the program. A nil user is that of the
// node, which needs no check.
func (c Config) checkAccess(user *process.User) error {
	if user == nil {
		return nil
	}
	program, err := exec.LookPath(c.program())
	// Without c.Dir, a program that gets a temporary directory starts there, so the user must be able to reach it by
	// its absolute path.
	if err == nil && c.hasTmp() && c.Dir == "" {
		program, err = filepath.Abs(program)
	}
	if err == nil && c.Dir != "" {
		err = user.Access(c.Dir, mayExecute)
	}
	if err == nil {
		err = user.Access(program, mayExecute)
	}
	if err != nil {
		return fmt.Errorf("%w; the user %s needs access to that file and to all directories above it", err, c.User)
	}
	return nil
}

// JobsCanRead reports whether the pool's jobs may read a file unless it is hidden: their user has the permission, and no
// sandbox in their command excludes the file. With an invalid user, no job runs at all.
func (c Config) JobsCanRead(file string) bool {
	user, err := c.user()
	if err != nil {
		return false
	}
	return user.Access(file, mayRead) == nil && process.Sees(c.Command, c.Dir, file)
}

// A LimitError is the failure of a job that has exceeded one of the pool's [Limits].
type LimitError struct {
	Setting, Limit string
	Stderr         string // The end of the job's standard error.
	Shared         bool   // The limit applies to several jobs of a worker together.
}

// Error names the limit, and quotes the end of standard error.
func (e *LimitError) Error() string {
	text := fmt.Sprintf("the job exceeded the limit of its pool, %s: %s", e.Setting, e.Limit)
	if e.Shared {
		text = fmt.Sprintf("the jobs of a worker together exceeded the limit of their pool, %s: %s", e.Setting, e.Limit)
	}
	if e.Stderr != "" {
		text += ": " + e.Stderr
	}
	return text
}

// ErrorType returns the label of this error in telemetry.
func (*LimitError) ErrorType() string { return "job_limit" }

// limitError returns the error for a job in w that exceeded the limit of r, which is either memory or processes. With
// concurrency, the limit applies to all jobs of the worker together.
func (w *proc) limitError(r process.Resource) *LimitError {
	size, _ := w.cfg.Limits.Memory.MarshalText()
	err := &LimitError{Setting: "limits.memory", Limit: string(size), Stderr: w.stderrTail(), Shared: w.cfg.Concurrency > 1}
	if r == process.Processes {
		err.Setting, err.Limit = "limits.processes", fmt.Sprintf("%d processes and threads", w.cfg.Limits.Processes)
	}
	return err
}

// failureAttr returns the failure of w as a log attribute. A Quiet pool keeps the output of jobs out of the log, so the
// quoted standard error is removed if the worker ever had a job.
func (w *proc) failureAttr() slog.Attr {
	text := w.failure.Error()
	if w.cfg.Quiet && w.hasHadJob {
		text = strings.TrimSuffix(text, ": "+w.stderrTail())
	}
	return slog.String("error", text)
}
