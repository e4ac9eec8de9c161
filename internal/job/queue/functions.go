package queue

import "time"

// OtherFunctions is the name of the [FunctionQueue] that adds up the functions that have none of their own.
const OtherFunctions = "_OTHER"

// A FunctionQueue describes the queued runs of one function.
type FunctionQueue struct {
	Function    string    `json:"function" cbor:"1,keyasint" doc:"Its name. _OTHER adds up those that are not listed, because there are too many, or their names are too long or unprintable."`
	Waiting     int       `json:"waiting" cbor:"2,keyasint,omitempty" doc:"Runs that have not begun."`
	Ready       int       `json:"ready" cbor:"3,keyasint,omitempty" doc:"Those among them that need only a worker."`
	Later       int       `json:"later" cbor:"4,keyasint,omitempty" doc:"Those that are not due: they wait for a time, or for the end of other runs."`
	Held        int       `json:"held" cbor:"5,keyasint,omitempty" doc:"Those that are on hold, because they may have run already."`
	Running     int       `json:"running" cbor:"6,keyasint,omitempty" doc:"Runs from the queue that nodes have now."`
	Oldest      time.Time `json:"oldest,omitzero" cbor:"7,keyasint,omitzero" doc:"When the oldest waiting run was requested, or became due. Runs that are not due do not count."`
	OldestReady time.Time `json:"oldest_ready,omitzero" cbor:"8,keyasint,omitzero" doc:"The earliest time since which a ready run has needed only a worker."`
}

// Age returns how long the oldest due run has waited, or zero if none is due.
func (f *FunctionQueue) Age(now time.Time) time.Duration { return ageOf(f.Oldest, now) }

// ReadyAge returns the longest time for which a run has needed only a worker, or zero if none is ready.
func (f *FunctionQueue) ReadyAge(now time.Time) time.Duration { return ageOf(f.OldestReady, now) }

func ageOf(since, now time.Time) time.Duration {
	if since.IsZero() {
		return 0
	}
	// since comes from another machine's clock, which may be ahead.
	return max(0, now.Sub(since))
}
