package topic

import "time"

// An inbox holds the values of one key until all subscriptions of a node have taken them. Its methods need the mutex.
type inbox struct {
	budget  *budget
	tally   *tally
	id      uint64
	key     string
	users   int               // Subscriptions, with those that wait for their start.
	cursors int               // Those that have started.
	holders map[uint64]holder // By the hash of a name.

	entries []entry
	usage   usage
	first   position // That of entries[0].
	end     position // That of the next entry.
	// Of the doubts before first: the index after the last one, and the latest time.
	doubtsEnd uint64
	doubtedAt time.Time
	grown     signal
}

// A position counts the entries before a place in an inbox, and the values that they stand for.
type position struct{ index, values uint64 }

func (p *position) pass(e *entry) {
	p.index++
	p.values += e.values
}

// An entry is a value, a gap of so many values, or a doubt.
type entry struct {
	payload
	values    uint64
	isGap     bool
	doubtedAt time.Time // A doubt concerns the subscriptions that had started by then.
	unread    int       // The cursors that have not passed it.
}

// A cursor is the place of one subscription in an inbox.
type cursor struct {
	position
	since time.Time
}

// An item is what a subscription gets: one value, or a gap of so many values. A doubt is a gap of zero.
type item struct {
	data   []byte
	isGap  bool
	values uint64
}

func (k *inbox) put(data []byte) { k.push(entry{payload: payload{data: data}, values: 1}) }

func (k *inbox) miss(values uint64) { k.push(entry{isGap: true, values: values}) }

// doubt says that a value of that age may be missing.
func (k *inbox) doubt(age time.Duration) {
	if age != never {
		k.push(entry{isGap: true, doubtedAt: time.Now().Add(-age)})
	}
}

func (k *inbox) push(e entry) {
	if e.unread = k.cursors; e.unread == 0 {
		return
	}
	if e.isGap {
		k.tally.missed += int64(e.values) * int64(e.unread)
	} else {
		k.tally.waiting += int64(e.unread)
	}
	k.end.pass(&e)
	k.entries = append(k.entries, e)
	k.budget.add(k, &k.usage, &k.entries[len(k.entries)-1].payload)
	k.grown.notify()
}

// dropOldest implements backlog.
func (k *inbox) dropOldest() {
	e := &k.entries[0]
	k.first.pass(e)
	if !e.isGap {
		k.tally.waiting -= int64(e.unread)
		k.tally.missed += int64(e.unread)
	}
	if e.values == 0 {
		k.doubtsEnd = k.first.index
		if e.doubtedAt.After(k.doubtedAt) {
			k.doubtedAt = e.doubtedAt
		}
	}
	k.budget.remove(&k.usage, &e.payload)
	k.entries = withoutFirst(k.entries)
}

// addCursor returns a cursor at the end.
func (k *inbox) addCursor() cursor {
	k.cursors++
	return cursor{k.end, time.Now()}
}

func (k *inbox) removeCursor(c cursor) {
	k.cursors--
	for i := max(c.index, k.first.index); i < k.end.index; i++ {
		k.markRead(&k.entries[i-k.first.index])
	}
	k.dropRead()
}

// markRead says that one cursor less has e before it.
func (k *inbox) markRead(e *entry) {
	e.unread--
	if !e.isGap {
		k.tally.waiting--
	}
}

// dropRead drops the entries that all cursors have passed.
func (k *inbox) dropRead() {
	for len(k.entries) > 0 && k.entries[0].unread == 0 {
		k.dropOldest()
	}
}

// maxTaken bounds the bytes that a subscription takes at once, unless one value is larger. They are outside the budget.
const maxTaken = 16 << 10

// take appends the next items of c to into, and moves c past them.
func (k *inbox) take(c *cursor, into []item) []item {
	if c.index < k.first.index {
		if c.index < k.doubtsEnd && !c.since.After(k.doubtedAt) {
			into = append(into, item{isGap: true})
		}
		if missed := k.first.values - c.values; missed > 0 {
			into = append(into, item{isGap: true, values: missed})
		}
		c.position = k.first
	}
	for size := 0; c.index < k.end.index && size < maxTaken; {
		e := &k.entries[c.index-k.first.index]
		c.pass(e)
		k.markRead(e)
		size += len(e.data) + valueOverhead
		if e.values > 0 || !c.since.After(e.doubtedAt) {
			into = append(into, item{e.data, e.isGap, e.values})
		}
	}
	k.dropRead()
	return into
}
