package process

import (
	"errors"
	"math/rand/v2"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"
)

// A tag identifies the processes of a tree, see shim.Job. Its low bits number the trees of this process. The others
// are random and the same for all these trees, so a [Lineage] needs no list of them.
const treeBits = 20

// baseTag is the tag with the number 0, which no tree has. It is far from the limits that people set, and from
// RLIM_INFINITY.
var baseTag = baseOf(1<<62 | rand.Uint64()>>3)

// baseOf returns tag without the number of its tree. That is the baseTag of the process that has started the tree.
func baseOf(tag uint64) uint64 { return tag >> treeBits << treeBits }

// tags hands out the tags of this process.
var tags tagSet

// A tagSet hands out tags in cyclic order, and skips those in use. It is safe for concurrent use.
type tagSet struct {
	mu    sync.Mutex // Guards what follows.
	last  uint64
	inUse map[uint64]bool
}

// take returns a tag, which the caller releases. A process runs out of descriptors before it runs out of tags.
func (s *tagSet) take() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.inUse == nil {
		s.inUse = map[uint64]bool{baseTag: true}
	}
	for {
		s.last = (s.last + 1) % (1 << treeBits)
		if tag := baseTag | s.last; !s.inUse[tag] {
			s.inUse[tag] = true
			return tag
		}
	}
}

func (s *tagSet) release(tag uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.inUse, tag)
}

// tagOf returns the tag of a process, which is its limit of file locks, or 0 if that is unknown.
func tagOf(pid int) uint64 {
	var limit unix.Rlimit
	err := unix.Prlimit(pid, unix.RLIMIT_LOCKS, nil, &limit)
	// The file is slower, but also covers the processes of other users.
	if err != nil && !errors.Is(err, unix.ESRCH) {
		limit.Cur, _ = strconv.ParseUint(field(procPath(pid, "limits"), "Max file locks"), 10, 64)
	}
	return limit.Cur
}

// hasTag reports whether a process has a tree's tag.
func hasTag(pid int, tag uint64) bool { return tagOf(pid) == tag }

// canTag reports whether the processes of trees get their tags. A hard limit prevents that, and so do 32 bits.
func canTag() bool {
	var limit unix.Rlimit
	return strconv.IntSize == 64 && unix.Getrlimit(unix.RLIMIT_LOCKS, &limit) == nil && limit.Max == unix.RLIM_INFINITY
}

// tagShim makes a shim a part of the lineage before it has a tree.
func tagShim(pid int) {
	if canTag() {
		_ = unix.Prlimit(pid, unix.RLIMIT_LOCKS, &unix.Rlimit{Cur: baseTag, Max: unix.RLIM_INFINITY}, nil) // It may have died.
	}
}
