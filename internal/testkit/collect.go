package testkit

import "flag"

// ballast is never written, so it takes address space but no memory.
var ballast []byte

// CollectLess makes the garbage collector wait for at least 32 MiB of garbage. Tests that allocate much and keep little
// otherwise spend a large part of their time on collections. Unlike a higher GOGC, it does not multiply a large heap.
// TestMain calls it before it runs the tests. It does nothing if benchmarks run, because it would flatter their figures.
func CollectLess() {
	flag.Parse()
	if ballast == nil && flag.Lookup("test.bench").Value.String() == "" {
		ballast = make([]byte, 32<<20)
	}
}
