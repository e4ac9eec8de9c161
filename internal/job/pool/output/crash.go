package output

import (
	"bytes"
	"slices"
	"strings"
)

const (
	// maxCrash is how many bytes of a quote the summary of a crash may take.
	maxCrash = MaxTail * 3 / 4
	// maxLibraryFrames is the size of a stack from which on it takes only the frames of the program's own code.
	maxLibraryFrames = maxCrash / 3

	fatalError = "Fatal Python error: "
	omitted    = "  ...\n"
)

var (
	// libraryPaths mark the frames of installed packages and of Python itself.
	libraryPaths = []string{"-packages/", "/lib/python", "/lib64/python", `"<frozen `}
	// crashDetails begin the lines of a report that only the log gets.
	crashDetails = []string{"\n", "...\n", "  Binary file ", "  <", "Current thread's C stack", "Extension modules: "}
)

// A crash summarizes the report that Python's faulthandler writes at a fatal signal. The end of that report does not
// say where the process crashed: the innermost frame comes first, and a long list of extension modules comes last.
// The zero value has seen no report.
type crash struct {
	title     string
	stack     string // Of the thread that crashed. If the report does not name one, the last, which is the main thread.
	isCurrent bool   // The report says that this thread crashed.
	isInStack bool   // Frames may follow.
	isOther   bool   // They belong to a thread of no interest.
	later     int    // How many bytes of other text have followed the title.
}

// take processes a line of standard error, and returns the part of it that does not belong to a report.
func (c *crash) take(line []byte) (rest []byte) {
	if before, cause, found := bytes.Cut(line, []byte(fatalError)); found && len(cause) < maxLibraryFrames {
		*c = crash{title: fatalError + string(cause)}
		return before
	}
	if c.title == "" {
		return line
	}
	if c.add(string(line)) {
		return nil
	}
	// The program goes on, so the report was that of a child process.
	if c.later += len(line); c.later > MaxTail {
		*c = crash{}
	}
	return line
}

// add reports whether line belongs to the report, and keeps it if the summary needs it.
func (c *crash) add(line string) bool {
	begins := func(prefix string) bool { return strings.HasPrefix(line, prefix) }
	switch {
	case slices.ContainsFunc(crashDetails, begins):
		return true
	case strings.HasSuffix(line, "(most recent call first):\n"):
		c.isInStack, c.isOther = true, c.isCurrent
		if !c.isOther {
			c.stack, c.isCurrent = "", !begins("Thread ")
		}
	case strings.HasSuffix(line, "(most recent call last):\n"): // An ordinary traceback.
		c.isInStack = false
		return false
	case !c.isInStack || !begins("  File ") && line != omitted:
		return false
	case !c.isOther:
		c.addFrame(line)
	}
	return true
}

// addFrame appends a frame to the stack, or marks a gap if the frame is a repetition or has no room.
func (c *crash) addFrame(line string) {
	isLibrary := slices.ContainsFunc(libraryPaths, func(path string) bool { return strings.Contains(line, path) })
	isFull := len(c.title)+len(c.stack)+len(line)+len(omitted) > maxCrash || isLibrary && len(c.stack) > maxLibraryFrames
	if isFull || strings.Contains(c.stack, line) {
		line = omitted
	}
	if !strings.HasSuffix(c.stack, line) {
		c.stack += line
	}
}

// IsCrash reports whether a quote of a [Tail] begins with the summary of a crash.
func IsCrash(quote string) bool { return strings.HasPrefix(quote, fatalError) }

// String returns the summary, or "" if there was no report.
func (c *crash) String() string { return c.title + c.stack }
