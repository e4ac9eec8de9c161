package cli

import (
	"slices"
	"strings"
)

// Line returns a command line that is safe to paste: command, which may include flags, and the quoted args. It
// inserts "--" if an argument looks like a flag.
func Line(command string, args ...string) string {
	if slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		command += " --"
	}
	return command + " " + Quote(args...)
}
