package shim

// Disown orders a shim to stop adopting orphans, so that the shims which its program starts can outlast the tree. The
// shim answers with [Added]. The value is 0, and nothing changes, if the shim has adopted a process that still runs.
const Disown = 0xF9

// Forked is the kind of the first two records of a shim with [Job].IsForked. Their values are the process IDs of the shim
// and of its program.
const Forked = 'k'
