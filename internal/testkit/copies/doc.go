// Package copies runs an example as a cluster of real processes on Linux, and drains, freezes and kills them. The example
// must call server.Main, serve HTTP at the address of its flag -http, and print `serving "KEY"` when it starts an entity.
package copies
