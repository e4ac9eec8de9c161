// Package bench compares Tandem with plain nats.go, in one run on one machine:
//
//	make bench              # five rounds, for figures that are to be quoted
//	make bench ARGS=-quick  # a first look
//
// Broker, server and client are separate processes, as in a real cluster. Each round measures every figure with
// nats.go and then with Tandem, so that other load on the machine affects both alike. For calls within one process,
// the baseline is plain Go. The tables at the end show the ratios. To compare two commits, save the output of both
// and run benchstat on it.
//
// Without -bench, every benchmark runs once, as a test.
package bench
