package shim

import (
	"encoding/binary"
	"slices"
)

// deadlines has the deadlines of a tree, and keeps the alarm at the first one.
type deadlines struct {
	alarm *alarm
	byID  map[uint64]int64
	first int64 // 0 if there is none.
}

// add adds a deadline. It reports false, and adds none, if that has passed.
func (d *deadlines) add(id uint64, at int64) bool {
	if at <= bootTime() {
		return false
	}
	d.set(id, at)
	return true
}

func (d *deadlines) set(id uint64, at int64) {
	if d.byID == nil {
		d.byID = make(map[uint64]int64)
	}
	d.byID[id] = at
	if d.first == 0 || at < d.first {
		d.setFirst(at)
	}
}

// replaceJobs carries out [Replace]: at becomes the only deadline of a job, or none is left if it is zero. It adds
// before it removes, so the alarm is never off while a job has a deadline.
func (d *deadlines) replaceJobs(id uint64, at int64) {
	if at != 0 {
		d.set(id, at)
	}
	for other := range d.byID {
		if other != id && other != ProgramID {
			d.remove(other)
		}
	}
}

func (d *deadlines) extend(id uint64, at int64) {
	if old, ok := d.byID[id]; ok && at > old {
		d.byID[id] = at
		d.updateFirst(old)
	}
}

func (d *deadlines) remove(id uint64) {
	if old, ok := d.byID[id]; ok {
		delete(d.byID, id)
		d.updateFirst(old)
	}
}

func (d *deadlines) removeAll() {
	d.byID = nil
	d.setFirst(0)
}

// endBy leaves one deadline, which no order can move: the first one, or at if that is earlier.
func (d *deadlines) endBy(at int64) {
	d.byID = nil
	if d.first == 0 || at < d.first {
		d.setFirst(at)
	}
}

// updateFirst is called when the deadline at old was moved or removed. If that was the first, it finds the first anew.
func (d *deadlines) updateFirst(old int64) {
	if old != d.first {
		return
	}
	var first int64
	for _, at := range d.byID {
		if at == old { // Leases that are renewed together end together, so most searches end early.
			return
		}
		if first == 0 || at < first {
			first = at
		}
	}
	d.setFirst(first)
}

func (d *deadlines) setFirst(at int64) {
	if at != d.first {
		d.first = at
		d.alarm.set(at)
	}
}

func (d *deadlines) isDue() bool { return d.first != 0 && d.first <= bootTime() }

func isDeadlineOrder(kind byte) bool {
	return slices.Contains([]byte{Add, Extend, Remove, Replace}, kind)
}

// readDeadlineOrder reads the rest of an order that has begun with kind. ok is false if the host is gone.
func readDeadlineOrder(kind byte) (o DeadlineOrder, ok bool) {
	var b [16]byte
	ok = readFull(b[:])
	return DeadlineOrder{kind, binary.LittleEndian.Uint64(b[:]), int64(binary.LittleEndian.Uint64(b[8:]))}, ok
}

// changeDeadline reads and carries out the order that has begun with kind. Only [Add] gets an answer.
func (t *tree) changeDeadline(kind byte) {
	o, ok := readDeadlineOrder(kind)
	if !ok { // The next read notices it.
		return
	}
	switch {
	case kind == Extend:
		t.deadlines.extend(o.ID, o.At)
	case kind == Remove:
		t.deadlines.remove(o.ID)
	case t.ending: // A tree that is ending takes no new deadline. The host gets Exited as the answer.
		return
	case kind == Replace:
		t.deadlines.replaceJobs(o.ID, o.At)
	case t.deadlines.add(o.ID, o.At):
		t.pending = appendRecord(t.pending, Added, 1)
	default:
		t.pending = appendRecord(t.pending, Added, 0)
	}
}

// checkDeadlines ends the tree if the deadline of unfinished work has passed. A job whose answer waits in the worker's
// pipe is finished.
func (t *tree) checkDeadlines() {
	if t.ending || !t.deadlines.isDue() {
		return
	}
	for _, id := range answeredJobs(peek(t.answers)) {
		t.deadlines.remove(id)
	}
	for !t.ending && hasOrder() { // The host may have read an answer, or renewed a lease.
		t.takeOrder()
	}
	now := bootTime()
	for id, at := range t.deadlines.byID {
		if at <= now {
			t.ending = true
			t.pending = appendRecord(t.pending, Expired, uint32(id))
		}
	}
}

// hasOrder reports whether a read of the socket would return at once.
func hasOrder() bool {
	polled := [...]pollFD{{fd: hostFD, wanted: readable}}
	poll(polled[:], 0, true)
	return polled[0].returned != 0
}
