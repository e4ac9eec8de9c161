// Package stacks finds the stacks of goroutines that do not end, for logs.
package stacks

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"regexp"
	"runtime/pprof"
	"strconv"
	"strings"
	"sync/atomic"
)

// A Mark identifies a goroutine in a goroutine profile.
type Mark uint64

// label is the name of the profiler label that is a Mark.
const label = "tandem"

// marks is the last mark that NewMark returned. Marks start at 1, so zero means none.
var marks atomic.Uint64

// NewMark returns a unique mark.
func NewMark() Mark { return Mark(marks.Add(1)) }

// Set marks the calling goroutine, replacing its other profiler labels. Goroutines that it starts inherit the mark.
func (m Mark) Set() {
	pprof.SetGoroutineLabels(pprof.WithLabels(context.Background(), pprof.Labels(label, strconv.FormatUint(uint64(m), 10))))
}

// found finds the mark of a goroutine in a dump.
var found = regexp.MustCompile(`"` + label + `":"(\d+)"`)

// Find returns the stack of each marked goroutine whose stack contains the text within. That filter excludes
// goroutines that only inherited the mark. Find takes about 20 microseconds for every goroutine of the process.
func Find(within string) (map[Mark]string, error) {
	var b bytes.Buffer
	// Format 1 prints the labels, and separates the stacks by blank lines.
	if err := pprof.Lookup("goroutine").WriteTo(&b, 1); err != nil {
		return nil, fmt.Errorf("dump goroutines: %w", err)
	}
	all := make(map[Mark]string)
	for g := range strings.SplitSeq(b.String(), "\n\n") {
		if m := found.FindStringSubmatch(g); m != nil && strings.Contains(g, within) {
			if mark, err := strconv.ParseUint(m[1], 10, 64); err == nil {
				all[Mark(mark)] = g
			}
		}
	}
	return all, nil
}

// Write writes the stacks of all goroutines to a new file among the temporary ones
// and returns its path.
func Write() (path string, err error) {
	f, err := os.CreateTemp("", "tandem-stacks-*.txt")
	if err != nil {
		return "", fmt.Errorf("write stacks: %w", err)
	}
	// Format 2 is that of a panic: it shows what each goroutine waits for, and for how long.
	err = pprof.Lookup("goroutine").WriteTo(f, 2)
	closed := f.Close()
	if err == nil {
		err = closed
	}
	if err != nil {
		return "", fmt.Errorf("write stacks: %w", err)
	}
	return f.Name(), nil
}
