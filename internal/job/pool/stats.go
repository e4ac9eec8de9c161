package pool

// Stats are numbers about a pool.
type Stats struct {
	Starting, Idle, Busy, Dying int // Workers, now.
	Queued                      int // Jobs that wait, now.

	Workers           int    // The number of slots, and of the further workers that live now.
	Running, Capacity int    // Jobs that run, and how many may run at once.
	Suspect           int    // Slots that get only trial jobs, because they keep failing.
	Asleep            int    // Slots whose worker was stopped because it was idle.
	Down              bool   // No worker is ready, and none could be started; or NoStorage is set.
	NoStorage         string // Why the files of jobs keep failing to be stored, or "".

	Started uint64 // Workers that were started.
	Failed  uint64 // Workers that ended by themselves, or were ended because they were broken.
	Jobs    uint64 // All jobs, those that were refused too.
	Refused uint64 // Jobs that were refused because too many waited.
	Late    uint64 // Frames about jobs that had ended.

	// Workers that the pool ended, by the step that ended them: a request in the protocol, SIGINT, SIGTERM or
	// SIGKILL.
	Asked, Interrupted, Terminated, Killed uint64
	Survivors                              uint64 // Processes that were still there some time after SIGKILL.
}

// addCounters adds the numbers of o that only grow.
func (s *Stats) addCounters(o Stats) {
	s.Started += o.Started
	s.Failed += o.Failed
	s.Jobs += o.Jobs
	s.Refused += o.Refused
	s.Late += o.Late
	s.Asked += o.Asked
	s.Interrupted += o.Interrupted
	s.Terminated += o.Terminated
	s.Killed, s.Survivors = s.Killed+o.Killed, s.Survivors+o.Survivors
}
