package process

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

// rootNamespace is the PID namespace that sees all processes of the machine. Its number is a constant of the kernel.
const rootNamespace = "pid:[4026531836]"

// containerInits are the first processes of containers that end when their one child does.
var containerInits = []string{"tini", "tini-static", "docker-init", "dumb-init", "catatonit", "podman-init"}

// OwnLineage returns the lineage of this process.
func OwnLineage() Lineage {
	l := Lineage{Boot: BootID(), PID: os.Getpid(), Lock: ownLock()}
	l.Namespace, _ = os.Readlink("/proc/self/ns/pid")
	l.Tmp, _ = filepath.Abs(os.TempDir())
	l.EndsNamespace = l.PID == 1 || checkProc() == nil && endsWithChild(1, l.PID)
	name, _ := os.Readlink("/proc/self") // /proc may belong to another namespace.
	pid, _ := strconv.Atoi(name)
	me, _ := readMember(pid)
	l.Start = me.start
	if canTag() {
		l.Tag = baseTag
	}
	for _, dir := range []string{strings.TrimSuffix(ownGroup(), "/"+hostGroup), ownGroupV1("memory"), ownGroupV1("pids")} {
		if dir != "" {
			l.Groups = append(l.Groups, dir)
		}
	}
	return l
}

// endsWithChild reports whether parent is one of containerInits, and has started child. Its later children are orphans
// that it has adopted, and it outlasts those.
func endsWithChild(parent, child int) bool {
	first := field(procPath(parent, "task/"+strconv.Itoa(parent)+"/children"), "")
	return first == strconv.Itoa(child) && slices.Contains(containerInits, field(procPath(parent, "comm"), ""))
}

// endProcesses kills the processes that l has left; see [Lineage.End]. If it cannot search for them, that is an error,
// unless the kernel has ended them with their namespace, or their lock is free.
func (l Lineage) endProcesses(ctx context.Context) (killed int, err error) {
	if l.Tag == baseTag || slices.ContainsFunc(allPIDs(), l.isHost) {
		return 0, ErrAlive
	}
	switch err = checkProc(); {
	case l.Tag == 0:
		err = fmt.Errorf("%w: it could not mark them; that takes 64 bits, and no hard limit of file locks (ulimit -Hx)", ErrCannotTell)
	case err != nil:
		err = fmt.Errorf("%w: %w", ErrCannotTell, err)
	case !l.isVisible():
		err = fmt.Errorf("%w: it ran in another container, and was not its first process", ErrCannotTell)
	default:
		return l.sweep(ctx)
	}
	if l.EndsNamespace {
		return 0, nil
	}
	// If the container is seen to live on, so may a process that has closed the lock.
	if l.Lock.Inode != 0 && !slices.ContainsFunc(allPIDs(), l.isOlderNeighbor) {
		return 0, l.Lock.checkFree()
	}
	return 0, err
}

// isHost reports whether pid is the process of l, and still runs.
func (l Lineage) isHost(pid int) bool {
	p, err := readMember(pid)
	if err != nil {
		return false
	}
	return p.isAlive && p.start == l.Start && ownPID(pid) == l.PID
}

// isOlderNeighbor reports whether pid runs in the namespace of l, and did before l began. The time matters, because a new
// namespace may get the number of one that has ended.
func (l Lineage) isOlderNeighbor(pid int) bool {
	p, err := readMember(pid)
	isOlder := err == nil && p.isAlive && p.start <= l.Start
	return isOlder && namespaceOf(pid) == l.Namespace
}

// namespaceOf returns the PID namespace of a process, or "" if that is unknown.
func namespaceOf(pid int) string {
	name, _ := os.Readlink(procPath(pid, "ns/pid"))
	return name
}

// isVisible reports whether /proc lists the processes of l's namespace.
func (l Lineage) isVisible() bool {
	own := namespaceOf(os.Getpid())
	isInside := func(pid int) bool { return l.Namespace != "" && namespaceOf(pid) == l.Namespace }
	return own == l.Namespace || own == rootNamespace || slices.ContainsFunc(allPIDs(), isInside)
}

// sweep kills the processes of l until several scans in a row have found none. Then it removes their control groups.
func (l Lineage) sweep(ctx context.Context) (killed int, err error) {
	s := search{tag: l.Tag, found: make(map[int]int64)}
	pause := scanInterval
	for empty := 0; empty < minScans; empty++ {
		s.findDescendants()
		busy := slices.DeleteFunc(l.leaves(), func(leaf shim.Leaf) bool { return !isPopulated(leaf) })
		for _, leaf := range busy {
			_ = leaf.Kill() // If it fails, the group stays populated.
		}
		alive := killMatching(s.has)
		if len(alive)+len(busy) == 0 {
			time.Sleep(quietPeriod / minScans)
			continue
		}
		select {
		case <-ctx.Done():
			return len(s.found), fmt.Errorf("the processes %v and the control groups %v hang in the kernel or belong to another user: %w", alive, busy, context.Cause(ctx))
		case <-time.After(pause):
		}
		empty, pause = -1, min(2*pause, maxScanInterval)
	}
	for _, leaf := range l.leaves() {
		leaf.Remove()
	}
	return len(s.found), nil
}

// maxScanInterval is the pause between two scans for processes that do not end.
const maxScanInterval = 200 * time.Millisecond

// leaves returns the control groups of the trees of l. If one of these has started this process, its group is left out.
func (l Lineage) leaves() (all []shim.Leaf) {
	own := ownGroup()
	for _, dir := range l.Groups {
		entries, _ := os.ReadDir(dir) // A manager of services removes it with its processes.
		for _, e := range entries {
			number, isLeaf := strings.CutPrefix(e.Name(), leafPrefix)
			tag, _ := strconv.ParseUint(number, 36, 64)
			if path := filepath.Join(dir, e.Name()); isLeaf && baseOf(tag) == l.Tag && !strings.HasPrefix(own, path) {
				all = append(all, shim.Leaf(path))
			}
		}
	}
	return all
}

// isPopulated reports whether a control group has version 2 and a live process.
func isPopulated(leaf shim.Leaf) bool {
	return field(filepath.Join(string(leaf), "cgroup.events"), "populated") == "1"
}

// A search finds the processes of a lineage. It never finds this process.
type search struct {
	tag   uint64
	found map[int]int64 // The start of each process by its ID, which another process may get later.
}

// has reports whether a process has a tag of the lineage, or was found below one that has.
func (s search) has(pid int) bool {
	start, isFound := s.found[pid]
	if baseOf(tagOf(pid)) == s.tag {
		_, err := os.Stat("/proc/self/task/" + strconv.Itoa(pid))
		return err != nil
	}
	if !isFound {
		return false
	}
	p, err := readMember(pid)
	return err == nil && p.start == start
}

// findDescendants records the processes of the lineage, and their descendants. These may have lost their tag, because
// programs such as su reset the limits.
func (s search) findDescendants() {
	queue := slices.DeleteFunc(allPIDs(), func(pid int) bool { return !s.has(pid) })
	for seen := map[int]bool{os.Getpid(): true}; len(queue) > 0; queue = queue[1:] {
		pid := queue[0]
		p, err := readMember(pid)
		_, parent := shim.Stat(pid)
		if err != nil || !p.isAlive || seen[pid] {
			continue
		}
		// Another process may have taken the id since it was queued.
		if isOfLineage := s.has(pid) || parent != 0 && s.has(parent); !isOfLineage {
			continue
		}
		seen[pid], s.found[pid] = true, p.start
		children, _ := childrenOf(pid) // The process may have ended.
		queue = append(queue, children...)
	}
}
