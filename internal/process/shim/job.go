// Package shim is the process that stands between a program and who started
// it, so that the program and all that it starts can be ended for certain.
//
// A shim adopts whatever its program leaves behind, so when the kernel says
// that the shim has no children, nothing of the tree is left: no helper in a
// session of its own, no daemon that forked twice. It ends its tree when the
// program has ended (see [Linger]), when its host says so, and when the host is gone.
//
// It imports next to nothing: there is one for each running program.
package shim

import (
	"errors"
	"strconv"
	"time"
)

// Name is the name, argument 0, of a shim. It ends in the version of the
// language that host and shim speak; see [Job] and the Records.
const Name = "tandem-shim/1"

// Usage is what a shim says when it is started by hand. A file that holds it
// is a shim of this version.
const Usage = Name + " is started by programs that use Tandem, not by hand"

// Restricts is what a shim says instead if it takes [Restrictions]. Shims of earlier releases
// refuse a Job that has them.
const Restricts = Usage + "; it holds and restricts one program"

// A Job is what the host tells a shim, as its arguments. The shim's standard
// files are those of the program, descriptor 3 is its line to the host, and
// those that follow are descriptors 3, 4, … of the program.
type Job struct {
	// Mark is what all processes of the tree have as soft limit of file
	// locks, which limits nothing since Linux 2.4: they inherit it even when
	// they drop their environment, and anybody can read it.
	Mark uint64
	// Files is how many descriptors follow.
	Files int
	// Leaf is the path of a control group to make for the program; if empty,
	// there is none.
	Leaf string
	// Dir is where the program runs; if empty, where the shim does.
	Dir string
	// Path is the program, Args its arguments from 0 on.
	Path string
	Args []string
	// Restrictions apply to the program. If nil, it has the rights of the host.
	Restrictions *Restrictions
}

// Argv returns the arguments of a shim that does j.
func (j Job) Argv() []string {
	argv := append([]string{Name}, j.Restrictions.options()...)
	argv = append(argv, strconv.FormatUint(j.Mark, 10), strconv.Itoa(j.Files), j.Leaf, j.Dir, j.Path)
	return append(argv, j.Args...)
}

var errUsage = errors.New(Restricts)

// maxFiles is the largest Job.Files.
const maxFiles = 1024

func parse(argv []string) (Job, error) {
	if len(argv) == 0 || argv[0] != Name {
		return Job{}, errUsage
	}
	r, argv, ok := parseRestrictions(argv[1:])
	if !ok || len(argv) < 6 {
		return Job{}, errUsage
	}
	mark, err1 := strconv.ParseUint(argv[0], 10, 64)
	files, err2 := strconv.Atoi(argv[1])
	if err1 != nil || err2 != nil || files < 0 || files > maxFiles {
		return Job{}, errUsage
	}
	return Job{Mark: mark, Files: files, Leaf: argv[2], Dir: argv[3], Path: argv[4], Args: argv[5:], Restrictions: r}, nil
}

// End orders a shim to kill all. The host writes such orders, of a byte each:
// any other is the number of a signal for the program's group. The end of the
// line means End, too.
const End = 0

// Linger orders a shim to let the rest of the tree go on for LingerTime after the program has ended. The
// host writes it before it starts the shim. Shims of earlier releases take it for a signal that does not
// exist, so they still work.
const (
	Linger     = 0xFF
	LingerTime = time.Second
)

// What a shim writes are Records: one of these and 4 bytes, little-endian.
const (
	Started  = 's' // the program runs; its pid
	Failed   = 'f' // it could not be started; the errno
	Exited   = 'x' // it ended; its wait status
	Exceeded = 'e' // the tree has exceeded a limit and is killed; the Resource
	Gone     = 'g' // the whole tree is gone and reaped; with Linger, how many were killed after the program. The last one.
)

// RecordSize is the length of a Record in bytes.
const RecordSize = 5
