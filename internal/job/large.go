package job

import (
	"errors"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/large"
)

// This file lets the pool that a job calls fetch its Work.Upload, and deliver to its Work.Download.

// A calling is the call of a function that is under way. It is zero between calls.
type calling struct {
	actor     identity.UUID
	work      *Work
	hasResult bool // Work.Download has been called.
}

// beginCall allows actor to fetch the job's large argument and to deliver a large result, until endCall.
func (r *runner) beginCall(actor identity.UUID) {
	j := r.job
	j.mu.Lock()
	defer j.mu.Unlock()
	j.calling = calling{actor: actor, work: r.work}
}

// endCall ends the actor's access to the job's large argument and result after a call. err is the error of that call,
// and endCall returns the error to report.
func (r atActor) endCall(err error) error {
	j := r.job
	j.mu.Lock()
	defer j.mu.Unlock()
	hasResult, isTaken := j.calling.hasResult, r.work.Upload != nil && r.work.Upload.IsTaken()
	j.calling = calling{}
	// The actor consumed part of the argument's upload, but the job's handler did not run. The upload cannot be
	// replayed to another actor, so only the text of err is kept, which prevents a retry here. CodeBusy tells the
	// client to send the job again.
	if isTaken && !hasResult && r.hasLostUpload(err) {
		return Refuse(CodeBusy, errors.New(err.Error()))
	}
	// Otherwise, fetching the argument or delivering a large result counts as a start, so that the job is not repeated.
	r.hasStarted = hasResult || isTaken
	return err
}

// hasLostUpload reports whether err proves that the job's handler never received its large argument, although the actor
// began to fetch it.
func (r atActor) hasLostUpload(err error) bool {
	if errors.As(err, new(*cluster.LinkLost)) {
		// Withhold closes the upload, and reports whether its last part was never sent. The handler cannot start
		// without that part.
		return r.work.Upload.Withhold()
	}
	// A pool answers busy when it gives up on a slow upload.
	return r.portal.Refused(err, cluster.ErrBusy)
}

// withCall calls f if the job with that id is in a call to actor that allows large values; calling.work is nil
// otherwise. The lock keeps the call from ending while f runs.
func (t *Table) withCall(id, actor identity.UUID, f func(*calling)) {
	j := t.FindID(id)
	if j == nil {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.calling.work != nil && j.calling.actor == actor {
		f(&j.calling)
	}
}

// Argument implements [large.Callers].
func (t *Table) Argument(job, actor identity.UUID) (v *large.Value) {
	t.withCall(job, actor, func(c *calling) { v = c.work.Upload })
	return v
}

// TakeResult passes the large result v, which is still arriving from actor, to the client of job. It reports false if
// the job is not calling that actor, has no Download function to stream results, or has a result already.
func (t *Table) TakeResult(job, actor identity.UUID, v *large.Value) (takes bool) {
	t.withCall(job, actor, func(c *calling) {
		if takes = c.work.Download != nil && !c.hasResult; takes {
			c.hasResult = true
			c.work.Download(v)
		}
	})
	return takes
}
