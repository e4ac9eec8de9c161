// Package runner runs a node: its pools, its manager of runs, and its gateway.
//
// A node starts from a [Config], and this package reads no flags and no settings file. The caller also keeps what belongs
// to the whole process: signals, telemetry and the tuning of the Go runtime. Errors about a setting name its flag.
//
// [Run] is for a cluster whose address and keys are known. Packages server and joiner must first start a registrar or get
// a key, and do that between [Prepare] and [Node.Run].
//
// Workers inherit the environment of the process, so a node changes that in two ways. It removes the token of a job that
// has started the process, and it sets $HOME and $USER if the user has none.
package runner
