package journal

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A Wait says why a queued [Run] has not begun. If there are several causes, it has one. It names only work of the run's
// owner.
type Wait struct {
	Cause string `json:"cause" cbor:"1,keyasint" enum:"busy,no_pool,group,paused,limit,delay,after,hold"`
	Text  string `json:"text" cbor:"2,keyasint" doc:"The cause, for people."`

	Pool  string        `json:"pool,omitempty" cbor:"3,keyasint,omitempty" doc:"The pool that is busy or missing, or whose machines are at their limit."`
	Run   identity.UUID `json:"run,omitzero" cbor:"4,keyasint,omitzero" doc:"The run that must end first."`
	Batch identity.UUID `json:"batch,omitzero" cbor:"5,keyasint,omitzero" doc:"The batch that is paused, is at its limit, or must end first."`
	Until time.Time     `json:"until,omitzero" cbor:"6,keyasint,omitzero" doc:"When the delay ends."`
}

// The causes of a [Wait].
const (
	WaitBusy   = "busy"    // All workers of its pool are busy.
	WaitNoPool = "no_pool" // No machine has its pool, or none of these takes the run.
	WaitGroup  = "group"   // An earlier run of its group has not ended.
	WaitPaused = "paused"  // Its batch is paused.
	WaitLimit  = "limit"   // As many runs work as its batch, or the machines of its pool, allow.
	WaitDelay  = "delay"   // It is not due yet.
	WaitAfter  = "after"   // It begins after other work.
	WaitHold   = "hold"    // It may have run already, so an operator must decide.
)

// checked returns a copy of w that JSON can represent, or nil. w may be nil.
func (w *Wait) checked() *Wait {
	if w == nil || !isJSONTime(w.Until.UTC()) {
		return nil
	}
	return &Wait{clip(w.Cause), clip(w.Text), clip(w.Pool), w.Run, w.Batch, w.Until.UTC()}
}
