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

// beginCall lets that actor reach the large values of the job, until endCall.
func (r *runner) beginCall(actor identity.UUID) {
	j := r.job
	j.mu.Lock()
	defer j.mu.Unlock()
	j.calling = calling{actor: actor, work: r.work}
}

// endCall undoes beginCall, and returns the error of the call, which has ended with err. If the actor has used a value,
// the job cannot go to another one. So its refusal becomes one of this node, and the client may send the job again.
func (r atActor) endCall(err error) error {
	j := r.job
	j.mu.Lock()
	defer j.mu.Unlock()
	hasResult, isTaken := j.calling.hasResult, r.work.Upload != nil && r.work.Upload.IsTaken()
	j.calling = calling{}
	if isTaken && !hasResult && r.hasLostUpload(err) {
		return Refuse(CodeBusy, errors.New(err.Error()))
	}
	r.hasStarted = hasResult || isTaken
	return err
}

// hasLostUpload reports whether err proves that no function has got the argument, although the actor has begun to fetch it.
func (r atActor) hasLostUpload(err error) bool {
	if errors.As(err, new(*cluster.LinkLost)) {
		return r.work.Upload.Withhold()
	}
	return r.portal.Refused(err, cluster.ErrBusy)
}

// withCall calls f if the job with that id is calling that actor. The call does not end meanwhile.
func (t *Table) withCall(id, actor identity.UUID, f func(*calling)) {
	j := t.find(id)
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

// TakeResult implements [large.Callers].
func (t *Table) TakeResult(job, actor identity.UUID, v *large.Value) (takes bool) {
	t.withCall(job, actor, func(c *calling) {
		if takes = c.work.Download != nil && !c.hasResult; takes {
			c.hasResult = true
			c.work.Download(v)
		}
	})
	return takes
}
