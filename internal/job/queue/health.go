package queue

import (
	"fmt"
	"strings"
	"time"
)

// Age returns how long the oldest run has waited, or zero if none waits.
func (q *Queue) Age(now time.Time) time.Duration {
	if q.Waiting == 0 {
		return 0
	}
	return ageOf(q.Oldest, now)
}

// IsIdle reports whether there is nothing to say about q, except that runs are accepted for its name.
func (q *Queue) IsIdle() bool { return q.Waiting == 0 && q.Running == 0 && len(q.Failing) == 0 }

// Total adds up the counts of runs of all queues. Its Oldest is the earliest of all queues, ignoring the zero time of a
// queue in which no due run waits.
func (s *Status) Total() (sum Queue) {
	for _, q := range s.Queues {
		sum.Waiting += q.Waiting
		sum.Ready += q.Ready
		sum.Later += q.Later
		sum.Held += q.Held
		sum.Running += q.Running
		sum.Unknown += q.Unknown
		sum.Behind += q.Behind
		if !q.Oldest.IsZero() && (sum.Oldest.IsZero() || q.Oldest.Before(sum.Oldest)) {
			sum.Oldest = q.Oldest
		}
	}
	return sum
}

const (
	nearlyFull = 90 // Percent of the queue's room.
	maxNamed   = 5  // How many names a problem lists.
)

// Problems returns what needs an operator, and what to do about it. The texts have names that users chose, so the
// caller must filter out control characters before printing them.
func (s *Status) Problems() (problems []string) {
	sum := s.Total()
	if s.MaxBytes > 0 && s.Bytes*100 >= s.MaxBytes*nearlyFull {
		problems = append(problems, fmt.Sprintf("the queue is %d %% full, and then refuses runs: add workers, cancel runs, or raise --history-size", s.Bytes*100/s.MaxBytes))
	}
	if sum.Held > 0 {
		problems = append(problems, fmt.Sprintf("runs are on hold (%d), because %s: cancel those that have run already, and let the others begin with tandem queue release", sum.Held, s.Hold.Reason()))
	}
	var failing []string
	for _, q := range s.Queues {
		if len(q.Unserved) > 0 {
			problems = append(problems, fmt.Sprintf("runs of %s wait for a pool that takes them (%s): start one, or cancel them", q.Actor, strings.Join(q.Unserved, "; ")))
		}
		for _, node := range q.Failing {
			failing = append(failing, q.Actor+"@"+node)
		}
	}
	if len(failing) > maxNamed {
		failing = append(failing[:maxNamed], fmt.Sprintf("and %d more", len(failing)-maxNamed))
	}
	if len(failing) > 0 {
		problems = append(problems, fmt.Sprintf("runs fail at %s, but not on other nodes: tandem failures shows why", strings.Join(failing, ", ")))
	}
	if sum.Waiting > 0 && !s.IsDurable {
		problems = append(problems, fmt.Sprintf("the queued runs (%d) end with the last registrar: give registrars --state-dir, on Kubernetes with persistence, or --database", sum.Waiting))
	}
	return append(problems, s.Suspect.problems()...)
}

func (s *SuspectSchedules) problems() (problems []string) {
	for _, one := range s.Named {
		problems = append(problems, fmt.Sprintf("the schedule %s of %s needs review: %s", one.Name, one.Owner, one.Reason))
	}
	if rest := s.Count - len(s.Named); rest > 0 {
		problems = append(problems, fmt.Sprintf("schedules that are not named here (%d) need review: tandem schedule list and the servers' logs say why", rest))
	}
	return problems
}
