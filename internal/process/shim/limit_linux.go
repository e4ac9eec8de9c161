package shim

import (
	"errors"
	"os"
	"path"
	"strconv"
	"strings"
)

// Create creates the control group of l, unless another Limit has, and sets the limit.
func (l Limit) Create() error {
	// The directory is readable by all, because programs read their own limits.
	if err := os.Mkdir(l.Group, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	switch {
	case l.Resource == Processes:
		return l.write("pids.max", l.Max)
	case l.IsV1:
		err := l.write("memory.limit_in_bytes", l.Max)
		if l.write("memory.memsw.limit_in_bytes", l.Max) != nil { // The kernel does not count swap.
			_ = l.write("memory.swappiness", 0)
		}
		return err
	default:
		_ = l.write("memory.swap.max", 0) // It fails if the kernel has no swap.
		return errors.Join(l.write("memory.max", l.Max), l.write("memory.oom.group", 1))
	}
}

// enter moves the calling thread into a group of version 1, in which no process can be created
// directly. The thread does not count toward the limit.
func (l Limit) enter() error {
	if l.Resource == Processes {
		if err := l.write("pids.max", l.Max+1); err != nil {
			return err
		}
	}
	return l.write("tasks", 0)
}

// leave undoes enter. The host has checked that these files can be written.
func (l Limit) leave() {
	_ = l.write("../tasks", 0)
	if l.Resource == Processes {
		_ = l.write("pids.max", l.Max)
	}
}

// Exceeded returns a resource whose limit the tree has hit, or 0.
func (all Limits) Exceeded() Resource {
	for _, l := range all {
		if l.isExceeded() {
			return l.Resource
		}
	}
	return 0
}

func (l Limit) isExceeded() bool {
	switch {
	case l.Resource == Processes:
		return l.read("pids.events", "max ") > 0
	// The count of kills includes those caused by a lack of memory outside the group, so the group must also have
	// come near its limit.
	case l.IsV1:
		return l.read("memory.oom_control", "oom_kill ") > 0 && l.read("memory.max_usage_in_bytes", "") > l.Max-l.Max/8
	default:
		return l.read("memory.events", "oom ") > 0
	}
}

// Remove removes the control groups. Their processes must have ended.
func (all Limits) Remove() {
	for _, l := range all {
		Leaf(l.Group).Remove()
	}
}

func (l Limit) write(file string, n int64) error {
	return WriteControl(path.Join(l.Group, file), strconv.FormatInt(n, 10))
}

// read returns the number that follows prefix in a line of a file of the group, or 0.
func (l Limit) read(file, prefix string) int64 {
	text, _ := os.ReadFile(path.Join(l.Group, file))
	for line := range strings.Lines(string(text)) {
		if number, ok := strings.CutPrefix(line, prefix); ok {
			n, _ := strconv.ParseInt(strings.TrimSpace(number), 10, 64)
			return n
		}
	}
	return 0
}

// WriteControl writes to a file of a control group. It never creates a file.
func WriteControl(file, text string) error {
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.WriteString(text)
	return err
}
