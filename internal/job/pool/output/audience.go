package output

import "slices"

// maxAppJobs is how many jobs of apps an audience remembers. A thread that outlasts so many counts as the worker's own.
const maxAppJobs = 1024

// An audience knows whose jobs a worker has had, and decides who may read its text.
//
// Text is stray if it lacks the tag of a running job. It may come from a process, a thread or a buffer that any earlier
// job has left, so no job reads it once the worker has had two users.
//
// An app, as the owner of its schedules, is no user: otherwise the first tick would hide such text for good. Its jobs
// may read a user's text, because only admins read their logs. But they may print the data of any user, so a user reads
// no stray text while they work.
type audience struct {
	users           []string // The first two.
	appJobs         []uint64 // The ids of the latest jobs of apps.
	hasAppLeftovers bool     // See [Router.SetAppLeftovers].
	trustsTags      bool     // See [Router.TrustTags].
}

// add records the owner of j, which starts on a worker beside the running jobs. Two users are enough to know that the
// worker has served several. From then on, overlapping jobs of different owners are marked, because their output may be
// mixed up.
func (a *audience) add(j *Job, running []*Job) {
	// IsApp marks a job that was started by a schedule in a pool's code. Its owner counts as no user: with two users,
	// output that names no job is hidden, so one scheduled job would hide it for good. The latest ids are kept to
	// recognize output that comes after these jobs end.
	if j.IsApp {
		a.appJobs = append(a.appJobs, j.ID)
		a.appJobs = a.appJobs[max(0, len(a.appJobs)-maxAppJobs):]
	} else if !a.hasSeveralUsers() && !slices.Contains(a.users, j.Owner) {
		a.users = append(a.users, j.Owner)
	}
	if !a.hasSeveralUsers() {
		return
	}
	for _, other := range running {
		if other.Owner != j.Owner {
			j.overlapsOtherOwner, other.overlapsOtherOwner = true, true
		}
	}
}

func (a *audience) hasSeveralUsers() bool { return len(a.users) > 1 }

// hasSeveralOwners reports whether the worker has served more than one owner, where all apps count as one.
func (a *audience) hasSeveralOwners() bool { return len(a.users)+min(1, len(a.appJobs)) > 1 }

// mayReadTagged reports whether j may read text with its own tag. Some workers give that tag to every task that j has
// started, also to one that serves other jobs.
func (a *audience) mayReadTagged(j *Job) bool { return a.trustsTags || !j.overlapsOtherOwner }

// mayBeApps reports whether output that belongs to no running job may come from an app job: one that was started by a
// schedule in a pool's code, and may print any user's data. That is so if id names such a job, if one is running, or if
// the output names no job and an app job left processes behind.
//
// id is the job with which the worker labeled the output, or untagged if there is no label.
func (a *audience) mayBeApps(id uint64, running []*Job) bool {
	if id == untagged && a.hasAppLeftovers {
		return true
	}
	return slices.Contains(a.appJobs, id) || slices.ContainsFunc(running, func(j *Job) bool { return j.IsApp })
}

// mayReadStray reports whether j may read output that belongs to no running job. Any earlier job may have caused it, so
// nobody may once the worker has served two users. mayBeApps says that the text may come from a job that a schedule in
// a pool's code started (IsApp), which may print any user's data. It then goes only to such jobs, whose logs only
// admins read.
func (a *audience) mayReadStray(j *Job, mayBeApps bool) bool {
	if a.hasSeveralUsers() {
		return false
	}
	return j.IsApp || !mayBeApps
}
