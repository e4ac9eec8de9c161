package spread

import (
	"strings"
	"testing"
	"time"
)

// A fakePool is one pool whose jobs are letters: the first letter of their owner.
type fakePool struct {
	Queue
	now    time.Time
	free   int
	owners []string // By the id of the job.
	runs   []uint64 // Oldest first.
	order  string   // The owners of the jobs that have begun.
}

func (d *fakePool) add(owners string) {
	for owner := range strings.SplitSeq(owners, "") {
		d.now = d.now.Add(time.Millisecond)
		d.owners = append(d.owners, owner)
		d.Add(d.now, uint64(len(d.owners)), Caller{Owner: owner})
		d.dispatch()
	}
}

func (d *fakePool) dispatch() {
	for id, _, ok := d.Next(d.now, d.free, 0); ok; id, _, ok = d.Next(d.now, d.free, 0) {
		d.free--
		d.runs, d.order = append(d.runs, id), d.order+d.owners[id-1]
	}
}

// end ends the oldest job, and returns its owner.
func (d *fakePool) end() string {
	id := d.runs[0]
	d.runs = d.runs[1:]
	d.Ended(id)
	d.free++
	d.dispatch()
	return d.owners[id-1]
}

func TestPolicy_decidesWhoIsNext(t *testing.T) {
	for _, c := range []struct {
		Policy
		workers    int
		jobs, want string
	}{
		{Policy{}, 1, "aaaabbc", "aaaabbc"},
		{Policy{Fair: true}, 1, "aaaabbc", "abcabaa"},
		{Policy{Fair: true}, 3, "aaaaaabb", "aaabbaaa"},
		{Policy{Workers: 2}, 3, "aaaab", "aabaa"},
	} {
		d := fakePool{Queue: Queue{Policy: c.Policy}, free: c.workers}
		d.add(c.jobs)
		for len(d.runs) > 0 {
			d.end()
		}
		if d.order != c.want {
			t.Errorf("%+v: %s begin as %s, want %s", c.Policy, c.jobs, d.order, c.want)
		}
	}
}

// Owners that send their next job only when the last one has ended are new to the queue each time.
func TestPolicy_newOwnersStarveNobody(t *testing.T) {
	d := fakePool{Queue: Queue{Policy: Policy{Fair: true}}, free: 1}
	d.add("aaaaabc")
	for range 8 {
		if owner := d.end(); owner != "a" {
			d.add(owner)
		}
	}
	if d.order != "abcabcabc" {
		t.Errorf("jobs begin as %s", d.order)
	}
}

func TestPolicy_forgetsOwnersWithoutJobs(t *testing.T) {
	d := fakePool{Queue: Queue{Policy: Policy{Fair: true}}, free: 1}
	for _, owner := range "abcdefgh" {
		d.add(string(owner))
		d.end()
	}
	if o := d.Queue.owners; len(o.byName) > 1 || len(o.ofJob) > 0 {
		t.Errorf("the queue still knows %+v", o)
	}
}

func TestPolicy_fullQueueRefusesTheFlood(t *testing.T) {
	d := fakePool{Queue: Queue{Policy: Policy{Fair: true}}, free: 1}
	d.add("aab") // The job that runs counts, too.
	if d.Refuse(3, 1) {
		t.Error("the only job of b was refused")
	}
	if id, ok := d.Trim(1); id != 2 || !ok {
		t.Errorf("Trim = %d, %v, want the waiting job of a", id, ok)
	}
	d.add("aaac")
	if ahead := d.Ahead(7); ahead != 1 {
		t.Errorf("%d are ahead of c, want only b", ahead)
	}
}

func TestPolicy_prefetchesNothing(t *testing.T) {
	q := Queue{Policy: Policy{Fair: true}}
	q.Took(time.Time{}, time.Millisecond)
	q.Join(time.Time{}, 1, Caller{Owner: "a"})
	if id, _, ok := q.Next(time.Time{}, 0, 4); ok {
		t.Errorf("%d was invited while no worker is free", id)
	}
}
