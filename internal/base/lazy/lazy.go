// Package lazy makes values at their first use. Every start of a program pays for the initial values of all its
// package variables, and a short command uses few of them.
package lazy

import (
	"regexp"
	"sync"
)

// Regexp returns a function that compiles pattern at its first call. That call panics if pattern is invalid.
func Regexp(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}
