package attempt

import "time"

// Facts is what the node of an actor has seen of the end of an attempt. The manager of the run decides what follows
// from it. False always means "not known to be so".
type Facts struct {
	// Stop is the cancel that had reached the handler when it returned, or nil. Pools answer with that cancel instead.
	Stop error
	// IsClosing says that the node was closing when Stop reached the handler.
	IsClosing bool
	// IsLate says that the timeout had passed when the handler returned.
	IsLate bool

	// IsDone says that the work had succeeded before any stop reached it. An error can then come only from what followed.
	IsDone bool
	// HasFailed says that the handler had run, and returned an error before any stop reached it.
	HasFailed bool
	// IsInterrupted says that the job of a pool is not at fault: its error is only the interruption of work that it has
	// called, or its worker was ended because of another job.
	IsInterrupted bool
	// IsMismatch says that the argument does not fit the code, so the handler has not begun.
	IsMismatch bool

	// NoRetry and RetryIn are the job's own wishes. Zero leaves the pause to the options of the run.
	NoRetry bool
	RetryIn time.Duration
}

// NoteReturn records that the user's code for the attempt in a has returned err. a may be nil.
func (a *Attempt) NoteReturn(err error) {
	if a != nil && a.OnReturn != nil {
		a.OnReturn(err)
	}
}
