//go:build !unix

package process

// closeOnExec does nothing: on these systems a child inherits only the files that it is given.
func closeOnExec(...int) {}
