package pool

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	jobs "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/archive"
	"github.com/tandem-actors/tandem/worker"
)

// Accept says what the callers of a program may give it besides arguments and input, see [jobs.ExecArgs].
type Accept struct {
	// Env lists the variables that callers may set, by names or by patterns like `GO*`.
	Env []string `yaml:"env" sep:","`
	// Dir lets callers choose a directory below [Config.Dir], or among their files.
	Dir bool `yaml:"dir"`
	// Send lets callers send files. It implies [Config.Tmp].
	Send bool `yaml:"send"`
	// Fetch lets callers fetch results. It implies [Config.Tmp].
	Fetch bool `yaml:"fetch"`
	// MaxSize limits the files of a job in each direction. Default: 64GiB.
	MaxSize Bytes `yaml:"max_size"`
}

// Limit (pools): Size of a job's files: {bytes} in each direction. The job fails with `job_limit`. Setting:
// `accept.max_size`.
func (a Accept) maxSize() Bytes { return cmp.Or(a.MaxSize, 64<<30) }

// hasTmp reports whether each process gets a temporary directory.
func (c Config) hasTmp() bool { return c.Tmp || c.Accept.Send || c.Accept.Fetch }

// checkAccept calls wrong for mistakes in c.Accept, which says whether callers may pass variables, a directory and
// files to a program. Only the protocol Lines starts a process for each job.
func (c Config) checkAccept(wrong func(format string, args ...any)) {
	a := c.Accept
	checkPatterns("accept.env", a.Env, wrong)
	hasFiles := a.Send || a.Fetch
	acceptsAny := hasFiles || a.Dir || len(a.Env) > 0
	switch {
	case c.Protocol != Lines && acceptsAny:
		wrong("accept: only a program that starts for each job can take these; set protocol: %s, or leave accept out", Lines)
	case hasFiles && c.Dir != "":
		wrong("dir: with accept.send or accept.fetch, each job runs in a scratch directory; leave dir out, and use absolute paths in command")
	case a.Dir && !a.Send && c.Dir == "":
		wrong("accept.dir: callers choose a directory below dir, or among the files that they send; set dir or accept.send")
	case !hasFiles && a.MaxSize != 0:
		wrong("accept.max_size: applies only to files; set accept.send or accept.fetch, or leave it out")
	}
}

// checkPatterns calls wrong for each entry of a setting that is neither the name of an environment variable nor a glob
// pattern for such names. Matching against "" only checks the syntax.
func checkPatterns(setting string, patterns []string, wrong func(format string, args ...any)) {
	for _, pattern := range patterns {
		if _, err := path.Match(pattern, ""); err != nil || pattern == "" || strings.Contains(pattern, "=") {
			wrong("%s: %q is not the name of a variable, or a pattern like LC_*; values belong in env", setting, pattern)
		}
	}
}

// accepts returns an error unless a job may have the variables, the directory and the files of arg.
func (c Config) accepts(arg *jobs.ExecArgs) error {
	refuse := func(what, fix string) error {
		return &notAllowedError{"this pool does not let callers " + what + "; its operator can " + fix}
	}
	for _, name := range slices.Sorted(maps.Keys(arg.Env)) {
		switch {
		case name == "" || strings.ContainsAny(name, "=\x00") || strings.Contains(arg.Env[name], "\x00"):
			return badRequest("%.100q is not a valid name of a variable, or its value has a zero byte", name)
		case c.setsVariable(name):
			return &notAllowedError{fmt.Sprintf("this pool sets the variable %.100q for each job, and accept.env cannot allow it", name)}
		case !slices.ContainsFunc(c.Accept.Env, func(p string) bool { ok, _ := path.Match(p, name); return ok }):
			return refuse(fmt.Sprintf("set the variable %.100q", name), "add that name to the setting accept.env")
		}
	}
	switch {
	case arg.Files && !c.Accept.Send:
		return refuse("send files", "set accept.send: true")
	case len(arg.Fetch) > 0 && !c.Accept.Fetch:
		return refuse("fetch files", "set accept.fetch: true")
	case arg.Dir != "" && !c.Accept.Dir:
		return refuse("choose a directory", "set accept.dir: true")
	// Without a directory of the pool, arg.Dir can only be among the files that the job sends.
	case arg.Dir != "" && c.Dir == "" && !arg.Files:
		return badRequest("the directory %.200q does not exist, because the job has sent no files", arg.Dir)
	}
	// These calls only validate: the paths must be relative, and free of "..".
	if _, err := archive.Clean(arg.Dir); err != nil && arg.Dir != "" {
		return badRequest("the directory %v", err)
	}
	if _, err := archive.ParsePatterns(arg.Fetch); err != nil {
		return badRequest("fetch: %v", err)
	}
	return nil
}

// setsVariable reports whether the pool itself sets the environment variable name, so that callers must not. Those are
// the variables that describe the job, the worker's slot number, the saved login to use (envUse), TMPDIR if each
// process gets its own, and the variables that c.Slots configures for individual workers.
func (c Config) setsVariable(name string) bool {
	if strings.HasPrefix(name, "TANDEM_JOB_") || name == worker.EnvSlot || name == envUse {
		return true
	}
	if name == "TMPDIR" && c.hasTmp() {
		return true
	}
	return slices.ContainsFunc(c.Slots, func(slot map[string]string) bool { _, ok := slot[name]; return ok })
}

// badRequest returns an error that blames the caller, see [IsBadRequest].
func badRequest(format string, args ...any) error {
	return &JobError{Message: fmt.Sprintf(format, args...), BadRequest: true}
}
