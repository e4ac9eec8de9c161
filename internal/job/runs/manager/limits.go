package manager

import "cmp"

// Limits bound the runs of a node. Zero fields have the value of [Defaults].
type Limits struct {
	Runs   int // How many may run at once. The same number of ended runs is kept.
	Queued int // How many may wait for a worker.
	Output int // Bytes of output that are kept for each run.
	// Memory is the bytes for the output and results of all runs. The arguments of running ones may take as much again.
	Memory int

	OwnerRuns int // How many runs one owner may have running. Zero means no limit.
	OwnerArgs int // Bytes for their arguments, and as many for the owner's queued runs. Zero means no limit.
}

// Defaults are the limits unless others are set. In a process with a memory limit, Memory is at
// most an eighth of that, so that output does not get the node killed.
//
// Limit (runs): Runs on a node: {Runs}. Another node gets the run, or the start gets 429. Setting: `limits.max_runs`,
// `limits.owner_runs`.
//
// Limit (runs): Output of a run in memory: {Output bytes}. The oldest output is dropped, and readers are told. Setting:
// `limits.run_output`.
//
// Limit (runs): Output and results of all runs on a node: {Memory bytes}, or an eighth of the node's memory limit if
// that is less. Ended runs lose their output and results first, then the largest run its oldest output. Setting:
// `limits.run_memory`.
var Defaults = Limits{Runs: 1024, Queued: 200_000, Output: 4 << 20, Memory: 256 << 20}

// withDefaults fills in the zero fields of l. memoryLimit is that of the process, or zero.
func (l Limits) withDefaults(memoryLimit int64) Limits {
	memory := int64(Defaults.Memory)
	if memoryLimit > 0 {
		memory = min(memory, memoryLimit/8)
	}
	l.Runs = cmp.Or(l.Runs, Defaults.Runs)
	l.Output = cmp.Or(l.Output, Defaults.Output)
	l.Memory = cmp.Or(l.Memory, int(memory))
	l.Queued = cmp.Or(l.Queued, Defaults.Queued)
	return l
}

// copies returns the bytes for copies of large messages on their way to readers. A larger message goes alone.
func (l Limits) copies() int64 { return int64(l.Memory+1) / 2 }
