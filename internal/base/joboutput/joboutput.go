// Package joboutput carries what a job has printed last to the encoder of its error.
package joboutput

// An Error is an error on its way to be encoded. Its receiver finds Output in the field of that name.
type Error struct {
	Err    error
	Output string
}

// Error returns the text of Err.
func (e Error) Error() string { return e.Err.Error() }
