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
// The two nodes have a direct connection on one machine, without TLS, and nats.go goes through its server. A ratio is
// the median of all rounds. Two benchmarks send values of 128 bytes, and docs/performance.md has their ratios from a run
// of their own:
//
//   - Topic has 1,000 readers in four processes, beside 1,000 subscriptions of nats.go. Both publishers may be 800
//     values ahead of their slowest reader, and a gap fails the run.
//   - SendVersusStream sends messages without an answer to a mailbox in another process, until the last one is handled.
//     Its baseline is Tandem's own Stream.
//
// Without -bench, every benchmark runs once, as a test.
package bench
