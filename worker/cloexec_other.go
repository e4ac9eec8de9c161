//go:build !unix

package worker

// closeOnExec does nothing: on these systems, programs inherit only the files that they are given.
func closeOnExec(int) {}
