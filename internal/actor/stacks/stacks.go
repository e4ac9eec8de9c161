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

// A Label identifies a goroutine in a goroutine profile.
type Label uint64

// labelKey is the name of the profiler label whose value is a Label.
const labelKey = "tandem"

// lastLabel is the last label that NewLabel returned. Labels start at 1, so zero means none.
var lastLabel atomic.Uint64

// NewLabel returns a unique label.
func NewLabel() Label { return Label(lastLabel.Add(1)) }

// Set labels the calling goroutine, replacing its other profiler labels. Goroutines that it starts inherit the label.
func (label Label) Set() {
	pprof.SetGoroutineLabels(pprof.WithLabels(context.Background(), pprof.Labels(labelKey, strconv.FormatUint(uint64(label), 10))))
}

// found finds the label of a goroutine in a dump.
var found = regexp.MustCompile(`"` + labelKey + `":"(\d+)"`)

// Find returns the stack of each labeled goroutine whose stack contains the text within. That filter excludes
// goroutines that only inherited the label. Find takes about 20 microseconds for every goroutine of the process.
func Find(within string) (map[Label]string, error) {
	var b bytes.Buffer
	// Format 1 prints the labels, and separates the stacks by blank lines.
	if err := pprof.Lookup("goroutine").WriteTo(&b, 1); err != nil {
		return nil, fmt.Errorf("dump goroutines: %w", err)
	}
	all := make(map[Label]string)
	for g := range strings.SplitSeq(b.String(), "\n\n") {
		if m := found.FindStringSubmatch(g); m != nil && strings.Contains(g, within) {
			if label, err := strconv.ParseUint(m[1], 10, 64); err == nil {
				all[Label(label)] = g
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
