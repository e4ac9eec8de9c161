package scheduler

import "slices"

// A trial is a generation that waits for its first ready worker. Until then the current one runs all jobs. The
// trial starts a worker in each of its slots that is vacant. If none is, it takes over one slot from the current
// generation. It fails when all these workers have failed.
type trial struct {
	*generation
	target  int  // The slot that is being vacated, or -1.
	started bool // Its workers were started.
}

// configure begins a reload. The pool's new settings r stay on trial until their first worker is ready, and replace any
// earlier trial.
func (m *Machine) configure(r Rules) {
	m.abortReload()
	// The jobs that wait now may exceed the queue's limit, because the trial may take a worker that they wait for.
	m.surplus = m.queue.Waiting()
	g := &generation{Rules: r}
	// Old workers may have to stop to make room for the first new one. A target of -1 says that none is chosen yet.
	m.trial = &trial{generation: g, target: -1}
	// A slot is the place of one worker, and may have its own environment variables, for example to name a GPU. If
	// slots have none and each job starts its own process (PerJob), Workers may be huge, so slots are allocated only as
	// needed.
	size := r.Workers
	if r.PerJob && r.Variables == nil {
		size = 0
		// An unallocated slot counts as vacant, so allocate every slot that an old worker may block. One is its own,
		// firstSlot+slot, where firstSlot is zero except for extra workers beyond the pool's size. The others are those
		// that had variables under the old settings, because the worker's GPU may have moved there.
		for _, w := range m.workers {
			size = max(size, min(max(w.gen.firstSlot+w.slot+1, len(w.gen.Variables)), r.Workers))
		}
	}
	g.slots = make([]slot, size)
	switch {
	case m.closed:
		m.abortReload()
	// Processes start only with their jobs, so there is no worker to wait for.
	case r.PerJob:
		m.commitReload()
	}
}

// advanceReload drives a pending reload of the pool's settings. It starts workers with the new settings in the vacant
// slots, each of which is the place of one worker. If none is vacant, it picks the slot with the fewest jobs in the
// way, and makes the old workers yield it. If all new workers exit before one is ready, the reload is rolled back.
func (m *Machine) advanceReload() {
	t := m.trial
	if t == nil {
		return
	}
	if t.started {
		// A lingering worker has exited, and only left processes behind.
		if !slices.ContainsFunc(m.workers, func(w *worker) bool { return w.gen == t.generation && w.state != lingering }) {
			m.abortReload()
		}
		return
	}
	// Slots that already fail under the old settings are no fair test, and are left out unless all fail.
	candidates := m.candidates()
	for _, i := range candidates {
		if m.isVacant(t.generation, i) {
			// The worker starts without a job.
			m.start(t.generation, i, 0)
			t.started = true
		}
	}
	if t.started {
		// No slot needs to be vacated any more.
		t.target = -1
	} else if !slices.Contains(candidates, t.target) {
		// No slot was chosen yet, or the chosen one has begun to fail.
		t.target = slices.MinFunc(candidates, func(a, b int) int { return m.jobsBlocking(a) - m.jobsBlocking(b) })
	}
	// Mark the old workers that are in the way of the chosen slot, and unmark the others.
	for _, w := range m.workers {
		w.yielding = t.reserves(w.gen, w.slot)
	}
}

// candidates returns the slots in which a pending reload of the pool's settings (the trial) may start workers. A slot
// is the place of one worker, and may come with a device such as a GPU. Slots in which starts fail, or jobs do
// (suspect), are avoided, because a failure there would say nothing about the new settings. If all slots fail, all are
// candidates.
func (m *Machine) candidates() []int {
	var all, good []int
	for i := range m.trial.slots {
		all = append(all, i)
		if old := m.current; i >= len(old.slots) || !old.slots[i].startFailed && !old.slots[i].suspect {
			good = append(good, i)
		}
	}
	if len(good) == 0 {
		return all
	}
	return good
}

// jobsBlocking returns how many jobs must end before the pending reload can start a worker in slot i: those of all
// workers that hold that slot or its device.
func (m *Machine) jobsBlocking(i int) (jobs int) {
	for _, w := range m.workers {
		if conflicts(m.trial.generation, i, w.gen, w.slot) {
			jobs += len(w.jobs)
		}
	}
	return jobs
}

// reserves reports whether slot i of g must become vacant, or stay so, for the trial.
func (t *trial) reserves(g *generation, i int) bool {
	return t.target >= 0 && conflicts(t.generation, t.target, g, i)
}

// commitReload makes the rules of the pending reload (the trial) the current ones. Workers with other rules finish
// their jobs and stop.
func (m *Machine) commitReload() {
	m.current = m.trial.generation
	// Jobs that already wait are not refused, even if the new limit of the queue is lower.
	m.surplus = m.queue.Waiting()
	m.queue.SetPolicy(m.current.Policy)
	m.endTrial(Commit)
}

// abortReload drops the pending reload, if there is one.
func (m *Machine) abortReload() {
	if m.trial != nil {
		m.endTrial(Rollback)
	}
}

// endTrial ends a pending reload of the pool's settings, and tells the pool how it ended: with Commit or Rollback. No
// worker has to make room for a new one any more. Workers whose settings are not the current ones stop when their jobs
// have ended.
func (m *Machine) endTrial(how Action) {
	m.trial = nil
	for _, w := range m.workers {
		w.yielding = false
		if w.gen != m.current {
			w.retiring = Outdated
		}
	}
	m.order(Order{Action: how})
}

// isVacant reports whether no live worker keeps a worker of g from starting in slot i. g is one version of the pool's
// settings. A slot is the place of one worker, and may come with a device such as a GPU.
//
// If all live workers belong to g, the slot's own flag decides. Otherwise a worker with other settings, as during a
// reload, may still hold the slot's device.
func (m *Machine) isVacant(g *generation, i int) bool {
	if g.slots[i].occupied || g.live == len(m.workers) {
		return !g.slots[i].occupied
	}
	return !slices.ContainsFunc(m.workers, func(w *worker) bool { return conflicts(g, i, w.gen, w.slot) })
}

// conflicts reports whether slot i of a and slot k of b must not have workers at the same time. A slot is the place of
// one worker, and its environment variables may give it a device, such as a GPU.
//
// Without variables, a new worker may start beside the old one during a reload. That does not hold if each job starts
// its own process (PerJob), because the slots then limit how many jobs run.
func conflicts(a *generation, i int, b *generation, k int) bool {
	// A generation is one version of the pool's rules. Convert its indexes to slot numbers of the whole pool.
	i, k = a.firstSlot+i, b.firstSlot+k
	switch {
	case a == b:
		return i == k
	case a.Variables == nil && b.Variables == nil:
		return i == k && a.PerJob
	}
	// A device may have moved to another slot, so all slots whose variables have changed exclude each other.
	return i == k || a.variables(i) != b.variables(i) && a.variables(k) != b.variables(k)
}

// variables returns the environment variables of slot i in a comparable form, or "" if it has none.
func (g *generation) variables(i int) string {
	if i < len(g.Variables) {
		return g.Variables[i]
	}
	return ""
}
