package discovery

import (
	"context"
	"time"
)

// An edition numbers one state of the live actors of a name. It ends when the name is signaled, or when the avoided
// nodes change.
type edition struct {
	number     uint64    // 0: it has ended.
	avoidances uint64    // view.avoidances when it began.
	until      time.Time // When the first avoidance expires, or zero.
}

// QueryChanged returns all live actors with that name, or none if they are still those of the edition known. It then
// takes as little time as [Client.Query]. Later editions have higher numbers, and none has 0.
func (c *Client) QueryChanged(ctx context.Context, name string, known uint64) (all []Entry, edition uint64, err error) {
	if _, err := c.Query(ctx, name); err != nil {
		return nil, 0, err
	}
	c.lookups.mu.Lock()
	defer c.lookups.mu.Unlock()
	v, now := &c.lookups.view, time.Now()
	if edition = v.editionOf(now, name); edition != known {
		all = v.live(now, name)
	}
	return all, edition, nil
}

// editionOf returns the number of the present edition of a name.
func (v *view) editionOf(now time.Time, name string) uint64 {
	k := v.names[name]
	if k != nil && k.edition.isCurrent(now, v.avoidances) {
		return k.edition.number
	}
	v.editions++
	e := edition{number: v.editions, avoidances: v.avoidances}
	for _, a := range v.avoided {
		if now.Before(a.until) && (e.until.IsZero() || a.until.Before(e.until)) {
			e.until = a.until
		}
	}
	if k != nil {
		k.edition = e
	}
	return e.number
}

// isCurrent reports whether e has neither ended nor expired. avoidances is the present value of view.avoidances.
func (e *edition) isCurrent(now time.Time, avoidances uint64) bool {
	if e.number == 0 || e.avoidances != avoidances {
		return false
	}
	return e.until.IsZero() || now.Before(e.until)
}
