package runs

import (
	"cmp"
	"io/fs"
	"strconv"
	"strings"
)

// Limits bound the runs of a node. Zero fields have the value of [Defaults].
type Limits struct {
	Runs   int // How many may run. As many that have ended are kept.
	Output int // Bytes of output that are kept of each.
	Memory int // Bytes for the output and results of all. Their arguments may take as much again.
}

// Defaults are the limits unless others are set. In a container with a memory limit, Memory is at
// most an eighth of that, so that output does not get the node killed.
var Defaults = Limits{Runs: 1024, Output: 4 << 20, Memory: 256 << 20}

// withDefaults fills in the zero fields of l. cgroups is the directory of control groups.
func (l Limits) withDefaults(cgroups fs.FS) Limits {
	memory := int64(Defaults.Memory)
	for _, file := range []string{"memory.max", "memory/memory.limit_in_bytes"} { // Of version 2, and of version 1.
		text, _ := fs.ReadFile(cgroups, file)
		if limit, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil && limit > 0 {
			memory = min(memory, limit/8)
		}
	}
	return Limits{cmp.Or(l.Runs, Defaults.Runs), cmp.Or(l.Output, Defaults.Output), cmp.Or(l.Memory, int(memory))}
}
