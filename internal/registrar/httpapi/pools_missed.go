package httpapi

import (
	"maps"
	"time"
)

// maxMissed is how many names a missedNames tells apart.
const maxMissed = 10_000

// A missedNames says when each name was last on a node that had no room to count it. Such jobs never show, unlike those of a
// silent node, so the doubt lasts as long as the samples. The empty name stands for all, once there are too many.
type missedNames map[string]time.Time

// add notes that names may have had jobs that nobody has counted.
func (m missedNames) add(now time.Time, names []string) {
	for _, name := range names {
		if _, isKnown := m[name]; !isKnown && len(m) >= maxMissed {
			name = ""
		}
		m[name] = now
	}
}

// expire forgets what is older than all samples.
func (m missedNames) expire(now time.Time) {
	maps.DeleteFunc(m, func(_ string, at time.Time) bool { return now.Sub(at) >= sampleAge })
}

// has reports whether jobs of p may have been missed after a time. Those of pools always have room.
func (m missedNames) has(p *NamedPool, after time.Time) bool {
	return m[p.Name].After(after) || p.Type != TypePool && m[""].After(after)
}
