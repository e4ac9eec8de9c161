package attempt

import "time"

// SnoozedType is the type of the error by which the manager of a run learns of a snooze. That error is no failure.
const SnoozedType = "tandem.snoozed"

// A Snooze is the error of a job that wants to run again later.
type Snooze struct { //nolint:errname // It is no failure.
	Delay   time.Duration // Above zero.
	IsInRun bool          // The node has found that the job belongs to a run. Otherwise the error reaches a caller.
}

// Error tells a caller why the job could not snooze.
func (s *Snooze) Error() string {
	if s.IsInRun {
		return "snoozed for " + s.Delay.String()
	}
	return "the job has asked to snooze, which only a queued run can do: queue the work"
}

// Is reports whether target is a snooze with the same delay, so that a unit test can expect one.
func (s *Snooze) Is(target error) bool {
	other, ok := target.(*Snooze)
	return ok && other.Delay == s.Delay
}

// ErrorType returns the name by which other nodes know the error.
func (s *Snooze) ErrorType() string {
	if s.IsInRun {
		return SnoozedType
	}
	return "Snooze"
}

// RetryHint implements [Hint].
func (s *Snooze) RetryHint() (noRetry bool, delay time.Duration) { return false, s.Delay }
