package spread

import "fmt"

// Looked returns how many actors d has looked at in all its choices.
func (d *Dispatcher) Looked() int { return d.looked }

// Waits reports whether j is in a backlog.
func (j *Job) Waits() bool { return j.backlog != nil }

// Check compares the sums of each backlog with its subscriptions.
func (d *Dispatcher) Check() error {
	for b := range d.all.all() {
		var counted, unacked, asking, subs int
		add := func(sub *Subscription) {
			counted, unacked = counted+sub.count, unacked+sub.count-sub.acked
			if sub.state == opening {
				asking++
			}
		}
		for s := range b.allTargets.all() {
			if s.sub != nil {
				add(s.sub)
				subs++
			}
		}
		got, want := [...]int{b.counted, b.unacked, b.asking, b.subs.len, b.open.len + b.full.len}, [...]int{counted, unacked, asking, subs, subs}
		if got != want || counted > b.jobs.len() {
			return fmt.Errorf("a backlog of %d jobs has the sums %v, want %v", b.jobs.len(), got, want)
		}
	}
	return nil
}
