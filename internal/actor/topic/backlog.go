package topic

const (
	// Limit (go): Values of a topic that wait for a slow subscriber, or for another node: {}, or {maxBytes bytes}. The
	// oldest are dropped, and subscribers get a `*Lagged`.
	maxValues = 65536
	maxBytes  = 64 << 20

	// Limit (go): Waiting values of all topics on a node: {bytes}, or four times `MaxMessage` if that is more. The
	// largest backlogs lose their oldest values.
	maxTotal = 256 << 20

	// valueOverhead is roughly the memory that a waiting value takes beside its data.
	valueOverhead = 96
)

// A payload is an encoded value. Feeds share it, and its data never changes.
type payload struct {
	data     []byte
	author   author
	backlogs int // How many hold it.
}

// A backlog holds values that wait: a feed, or a key of a reader.
type backlog interface{ dropOldest() }

// A usage is the size of one backlog.
type usage struct {
	values int
	bytes  int64
}

// A budget bounds all backlogs of a node.
type budget struct {
	limit, total int64              // In bytes. The data of a shared payload counts once.
	filled       map[*usage]backlog // Those that are not empty.
}

// add counts p, which was appended to q, and drops old values to keep the limits. u is the usage of q.
func (b *budget) add(q backlog, u *usage, p *payload) {
	if u.values++; u.values == 1 {
		b.filled[u] = q
	}
	u.bytes += int64(len(p.data)) + valueOverhead
	b.total += valueOverhead
	if p.backlogs++; p.backlogs == 1 {
		b.total += int64(len(p.data))
	}
	for u.values > maxValues || u.values > 1 && u.bytes > maxBytes {
		q.dropOldest()
	}
	if b.total > b.limit {
		b.shrink()
	}
}

// remove undoes add.
func (b *budget) remove(u *usage, p *payload) {
	if u.values--; u.values == 0 {
		delete(b.filled, u)
	}
	u.bytes -= int64(len(p.data)) + valueOverhead
	b.total -= valueOverhead
	if p.backlogs--; p.backlogs == 0 {
		b.total -= int64(len(p.data))
	}
}

// shrink cuts the largest backlogs. It frees a quarter of the limit, so that it seldom runs.
func (b *budget) shrink() {
	target := b.limit / 4 * 3
	for share := int64(maxBytes); b.total > target; share /= 2 {
		for u, q := range b.filled {
			for u.bytes > share && b.total > target {
				q.dropOldest()
			}
		}
	}
}

// withoutFirst removes the first item of a queue, and lets go of an array that has become empty.
func withoutFirst[T any](queue []T) []T {
	if len(queue) == 1 {
		return nil
	}
	clear(queue[:1])
	return queue[1:]
}
