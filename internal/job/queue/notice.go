package queue

// Split calls send with messages that together have what n has. Each has limit bytes at most, or only one item.
func (n *Notice) Split(limit int, send func(data []byte)) {
	data := Marshal(n)
	left := (len(n.Offers) + len(n.Recalls) + len(n.Expected) + len(n.Cancels)) / 2
	if len(data) <= limit || left == 0 {
		send(data)
		return
	}
	first, second := *n, Notice{}
	first.Offers, second.Offers = cutItems(n.Offers, &left)
	first.Recalls, second.Recalls = cutItems(n.Recalls, &left)
	first.Expected, second.Expected = cutItems(n.Expected, &left)
	first.Cancels, second.Cancels = cutItems(n.Cancels, &left)
	first.Split(limit, send)
	second.Split(limit, send)
}

// cutItems cuts items after at most left of them, and subtracts these from left.
func cutItems[T any](items []T, left *int) (before, after []T) {
	n := min(len(items), *left)
	*left -= n
	return items[:n], items[n:]
}
