package pool

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/process"
)

// This file turns a Config into the command that starts its program.

// program returns the path by which this process finds the program. A relative path is resolved against Dir, where the
// program runs. A bare name stays as it is, because it is looked up in $PATH.
func (c Config) program() string {
	path := c.Command[0]
	if c.Dir != "" && !filepath.IsAbs(path) && strings.ContainsRune(path, filepath.Separator) {
		// filepath.Join would shorten ./a/../b to b, which is looked up in $PATH.
		return c.Dir + string(filepath.Separator) + path
	}
	return path
}

// command returns the command that starts the program, with more arguments after its own.
func (c Config) command(more ...string) process.Command {
	return process.Command{Path: c.Command[0], Args: slices.Concat(c.Command[1:], more), Env: environ(c.Env), Dir: c.Dir, Ladder: process.Ladder(c.Ladder)}
}

// environ returns variables in the form NAME=value, sorted by name.
func environ(variables map[string]string) (env []string) {
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		env = append(env, name+"="+variables[name])
	}
	return env
}
