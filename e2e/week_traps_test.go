//go:build linux

package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Steady work meets a fault only by chance. The events here first catch a job in a trap, which package week explains.

// awaitFact returns when the diary shows what holds asks for.
func (w *week) awaitFact(what string, holds func(*weekDiary) bool) {
	w.Helper()
	w.await(what, func() bool {
		if holds(w.readDiary()) {
			return true
		}
		time.Sleep(100 * time.Millisecond) // Reading is costly.
		return false
	})
}

// awaitEvent returns when the run of a job has had such an event.
func (w *week) awaitEvent(job *weekJob, event string) {
	w.Helper()
	w.awaitFact(job.ID+" has the event "+event, func(d *weekDiary) bool { return d.byRun[job.ID] != nil && d.byRun[job.ID].has(event) })
}

// mustQueue repeats a request until the application accepts it.
func (w *week) mustQueue(site string, asked weekRequest) (job *weekJob) {
	w.Helper()
	w.await(site+" accepts a job", func() bool {
		job = w.load.queue(site, asked)
		return job != nil
	})
	return job
}

// withTrap returns asked with t, which gets a new name.
func (w *week) withTrap(asked weekRequest, t weekTrap) weekRequest {
	t.Name = fmt.Sprint("trap-", w.numbers.Add(1))
	asked.Order.Task.Trap = t
	return asked
}

// trap returns the job that the trap of each request has caught. A job cannot choose its process, so a request whose trap
// is about a process is repeated.
func (w *week) trap(site string, all ...weekRequest) []*weekJob {
	w.Helper()
	caught, round := make([]*weekJob, len(all)), 0
	w.awaitFact(fmt.Sprintf("the traps catch %+v", all), func(d *weekDiary) bool {
		for i, asked := range all {
			t := asked.Order.Task.Trap
			caught[i] = w.caughtBy(d, t)
			count := 0
			if t.On+t.Callee != "" && caught[i] == nil && round%3 == 0 {
				count = 3
			} else if round == 0 {
				count = 1
			}
			for range count {
				w.mustQueue(site, asked)
			}
		}
		round++
		return !slices.Contains(caught, nil)
	})
	return caught
}

func (w *week) caughtBy(d *weekDiary, t weekTrap) *weekJob {
	for _, e := range d.byEvent["trapped"] {
		if id, ok := strings.CutPrefix(e.name, t.Name+"/"); ok {
			w.load.followNameless(d)
			return w.load.selected(func(j *weekJob) bool { return j.ID == id })[0]
		}
	}
	return nil
}

// trapJobs returns when the copy and the machine each do a mail and a charge, and a mail elsewhere waits for a call to the copy.
func (w *week) trapJobs(goCopy, machine *weekProcess) {
	mail := weekMail(weekTask{WorkMS: 300})
	charge := mail
	charge.Function = "charge"
	on := func(p *weekProcess) weekTrap { return weekTrap{On: p.id} }
	w.trap(weekCopy, w.withTrap(mail, on(goCopy)), w.withTrap(charge, on(goCopy)), w.withTrap(mail, weekTrap{Callee: goCopy.id}))
	inPython := []weekRequest{w.withTrap(mail, on(machine)), w.withTrap(charge, on(machine))}
	w.trap(weekWeb, inPython[:min(2, runtime.NumCPU())]...) // A machine has a worker for each core.
}

// loseSpotMachines adds two copies and a machine with a short drain, and removes them in the midst of jobs. The second
// copy has only a job that may be repeated.
func (w *week) loseSpotMachines() {
	spots := []*weekProcess{w.newProcess(weekCopy), w.newProcess(weekCopy), w.newProcess(weekMachine)}
	for _, p := range spots {
		p.settings = slices.Concat(p.settings, []string{"TANDEM_LIMITS_DRAIN_GRACE=4s"})
	}
	spots = w.startAgain(spots...)
	w.trap(weekCopy, w.withTrap(weekMail(weekTask{WorkMS: 300}), weekTrap{On: spots[1].id}))
	w.trapJobs(spots[0], spots[2])
	w.stopAll(spots)
}

// haveBadDay lets the Go application meet its own bugs and its worst users. No process fails.
func (w *week) haveBadDay() {
	release := w.stopDeafJobs()
	defer release()
	w.panicBesideJob()
	w.failJobs()
	w.queueImpatiently()
	w.await("Wait returns a result", func() bool { return w.load.awaitResult(w.load.queue(weekCopy, weekMail(weekTask{Size: weekLarge}))) })
	w.rush()
}

// stopDeafJobs stops two handlers that ignore it, and queues a run with the text of one, and a run in the group of the
// other. release lets the handlers return, when their nodes have given up on them for a while.
func (w *week) stopDeafJobs() (release func()) {
	text := fmt.Sprint("page-", w.numbers.Add(1))
	next := []weekRequest{weekMail(weekTask{Lock: text}), weekMail(weekTask{Lock: text + "-group"})}
	next[0].Unique, next[1].Group = text, text
	deaf := w.trap(weekCopy, w.withTrap(next[0], weekTrap{IsDeaf: true}), w.withTrap(next[1], weekTrap{IsDeaf: true}))
	var stopping sync.WaitGroup
	for _, job := range deaf {
		stopping.Go(func() { w.load.tryStop(job) }) // The rules object if it succeeds before the handler returns.
	}
	w.Cleanup(stopping.Wait)
	for i, job := range deaf {
		w.awaitEvent(job, "deaf")
		successor := job
		w.await("the text of a stopped run is free", func() bool { // The cancel may reach the handler before the store.
			successor = w.mustQueue(weekCopy, next[i])
			return successor != job
		})
		w.note(weekEntry{event: "behind", process: job.ID, weekSubject: weekSubject{name: successor.ID}})
	}
	until := time.Now().Add(2 * weekCancelGrace.duration())
	return func() {
		time.Sleep(time.Until(until))
		stopping.Wait()
		for _, job := range deaf {
			w.check(os.Remove(filepath.Join(w.dir, "locks", job.Order.Task.Trap.Name)))
		}
	}
}

// panicBesideJob makes an entity panic in somebody's call, while it does a job.
func (w *week) panicBesideJob() {
	asked := weekMail(weekTask{})
	asked.Report = fmt.Sprint(w.numbers.Add(1))
	job := w.trap(weekCopy, w.withTrap(asked, weekTrap{}))[0]
	w.noteRun("panic", job.ID)
	if w.visit(w.withRole(weekCopy)[0], "show", weekVisit{Key: asked.Report}) == nil {
		w.Error("a call has succeeded in spite of its panic")
	}
	w.awaitEvent(job, "canceled")
}

// failJobs queues jobs that fail: one without retries, one that succeeds at its retry, and one that is stopped before that.
func (w *week) failJobs() {
	asked := weekMail(weekTask{Fails: 1})
	w.mustQueue(weekCopy, asked)
	asked.Retries = weekRetries
	w.mustQueue(weekCopy, asked)
	asked.Order.Task.Fails = weekRetries
	for _, job := range []*weekJob{w.mustQueue(weekCopy, asked), w.mustQueue(weekWeb, asked)} {
		w.awaitEvent(job, "error")
		w.await("a Stop is confirmed", func() bool { return w.load.tryStop(job) })
	}
	working := w.trap(weekCopy, w.withTrap(weekMail(weekTask{}), weekTrap{}))[0]
	w.await("a Stop is confirmed", func() bool { return w.load.tryStop(working) })
}

// queueImpatiently returns when one request has had no time at all, and another has run out of time on its way.
func (w *week) queueImpatiently() {
	asked := weekMail(weekTask{})
	asked.Timeout = time.Nanosecond
	w.load.queue(weekCopy, asked)
	w.await("a request is unconfirmed", func() bool {
		asked.Timeout = 100 * time.Microsecond << (w.numbers.Add(1) % 7)
		w.load.queue(weekCopy, asked)
		return len(w.load.selected(func(j *weekJob) bool { return j.isUnconfirmed && j.Timeout > 0 })) > 0
	})
}

// rush queues more jobs at once than all copies may do, and returns when one of them does as many as it may.
func (w *week) rush() {
	w.load.queueAll(weekJobsAtOnce*(len(w.withRole(weekCopy))+1), weekTask{WorkMS: 2000})
	w.awaitFact("a copy reaches its limit", func(d *weekDiary) bool {
		v := newWeekVerdict(d)
		v.judgeLimit()
		return v.counts["limits: reached"] > 0
	})
}

// outlastLease keeps jobs with a short lease from the servers, while their own processes go on. It either pauses all
// servers, or pauses only the node of a machine until another machine has repeated its job.
func (w *week) outlastLease() {
	marked := weekMail(weekTask{WorkMS: 300})
	marked.LeaseMS = int(weekLease)
	machine := oneOf(w.rand, w.withRole(weekMachine)...)
	jobs := w.trap(weekWeb, w.withTrap(marked, weekTrap{On: machine.id}))
	// The jobs that the trap has missed have the short lease, too, and the pause would be a cause to repeat them.
	w.load.awaitEnds(func(j *weekJob) bool {
		return j.Order.Task.Trap.Name == jobs[0].Order.Task.Trap.Name && j.ID != jobs[0].ID
	})
	paused := []*weekProcess{machine}
	if !w.isStateless() && w.rand.IntN(3) > 0 {
		paused = slices.DeleteFunc(w.all(), func(p *weekProcess) bool { return !p.hasServer })
	}
	if paused[0].role == weekServer {
		jobs = append(jobs, w.trap(weekCopy, w.withTrap(marked, weekTrap{}))...)
	}
	for _, job := range jobs {
		w.noteRun("isolated", job.ID)
	}
	w.pauseDuring(paused, func() {
		for _, job := range jobs {
			w.await("the attempt of "+job.ID+" is gone", func() bool { return w.isUnlocked(job.ID) })
			w.noteRun("gone", job.ID)
		}
		if paused[0] == machine {
			w.awaitEvent(jobs[0], "done")
		}
	})
}

// isUnlocked reports whether no attempt has the lock of that name.
func (w *week) isUnlocked(name string) bool {
	f, err := os.Open(filepath.Join(w.dir, "locks", name))
	w.check(err)
	defer f.Close()
	return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil
}
