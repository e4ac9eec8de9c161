// Package shim is the process that stands between a program and the host that starts it, so that the host can
// reliably end the program and all of its descendants.
//
// A shim adopts the orphans of its program. So when the kernel says that the shim has no children, no process of
// the tree is left, not even a daemon in a Unix session of its own. The shim kills its tree when the program has ended
// (see [Linger]), when the host orders it, when the host is gone, and at a deadline (see [DeadlineOrder]).
//
// A shim runs the one program of its command line, or with [Lasting] many, one after another.
//
// The package has few imports, because each running program has a shim process. Go initializes the packages whose
// imports are ready in the order of their paths. An import such as path/filepath or runtime/debug would therefore put
// this package behind a hundred others, in a program that is its own shim.
package shim

import (
	"errors"
	"strconv"
	"strings"
	"time"
)

// Name is argument 0 of a shim. It ends with the version of the protocol between host and shim, see [Job], [End]
// and [Started].
const Name = "tandem-shim/1"

// Usage is the message of a shim that is started by hand. A file that contains this text is a shim of this
// version, so the text must change when the protocol does.
const Usage = Name + " is started by programs that use Tandem, not by hand; it holds and restricts one program at a time, until its first deadline, also a forked one, and passes on a lock, and reports its signals, and hides files"

// A Job describes the program that a shim runs. The host passes it as command-line arguments.
//
// The shim's standard files are those of the program. Descriptor 3 is its socket to the host, and the following
// ones become descriptors 3, 4, … of the program.
type Job struct {
	// Tag identifies the processes of the tree. It becomes their soft limit of file locks, which has had no effect
	// since Linux 2.4. A process inherits the limit even if it drops its environment, and every user can read it.
	Tag uint64
	// Files is the number of descriptors that follow the socket.
	Files int
	// Leaf is the path of a control group to create for the program. If it is empty, the program gets none.
	Leaf string
	// Dir is the program's working directory. If it is empty, the shim's is used.
	Dir string
	// Path is the program's file, and Args are its arguments, including argument 0.
	Path string
	Args []string
	// Restrictions apply to the program. If nil, it has the rights of the host.
	Restrictions *Restrictions
	// Deadline, unless it is 0, is the first deadline of the tree, see [DeadlineOrder]. If it has passed, the start fails
	// with ETIME.
	Deadline int64
	// IsWorker says that the program's descriptor 4 is a pipe for the frames of package worker. A deadline does not
	// apply if the answer of its job waits there. A lasting shim ignores this field.
	IsWorker bool
	// IsForked says that the program is the only child of the shim already: the process forked it before it became the
	// shim. The host creates Leaf, and moves the program into its control groups.
	IsForked bool
}

const (
	deadlineOption = "--deadline="
	workerOption   = "--worker"
	forkedOption   = "--forked"
)

// Argv returns the command line of a shim that runs j.
func (j Job) Argv() []string {
	argv := []string{Name}
	if j.Deadline != 0 {
		argv = append(argv, deadlineOption+strconv.FormatInt(j.Deadline, 10))
	}
	if j.IsWorker {
		argv = append(argv, workerOption)
	}
	if j.IsForked {
		argv = append(argv, forkedOption)
	}
	argv = append(argv, j.Restrictions.options()...)
	argv = append(argv, strconv.FormatUint(j.Tag, 10), strconv.Itoa(j.Files), j.Leaf, j.Dir, j.Path)
	return append(argv, j.Args...)
}

var errUsage = errors.New(Usage)

// maxFiles is the largest Job.Files.
const maxFiles = 1024

// parse is the inverse of [Job.Argv].
func parse(argv []string) (Job, error) {
	if len(argv) < 3 || argv[0] != Name {
		return Job{}, errUsage
	}
	var deadline int64
	if text, ok := strings.CutPrefix(argv[1], deadlineOption); ok {
		var err error
		if deadline, err = strconv.ParseInt(text, 10, 64); err != nil {
			return Job{}, errUsage
		}
		argv = argv[1:]
	}
	isWorker := argv[1] == workerOption
	if isWorker {
		argv = argv[1:]
	}
	isForked := len(argv) > 1 && argv[1] == forkedOption
	if isForked {
		argv = argv[1:]
	}
	r, argv, ok := parseRestrictions(argv[1:])
	if !ok || len(argv) < 6 {
		return Job{}, errUsage
	}
	tag, err := strconv.ParseUint(argv[0], 10, 64)
	if err != nil {
		return Job{}, errUsage
	}
	files, err := strconv.Atoi(argv[1])
	if err != nil || files < 0 || files > maxFiles {
		return Job{}, errUsage
	}
	return Job{
		Tag: tag, Files: files, Leaf: argv[2], Dir: argv[3], Path: argv[4], Args: argv[5:],
		Restrictions: r, Deadline: deadline, IsWorker: isWorker, IsForked: isForked,
	}, nil
}

// End orders a shim to kill its tree. Each order but a [DeadlineOrder] is one byte. A byte without a name is the
// number of a signal for the program's process group. Closing the socket also means End.
const End = 0

// Linger orders a shim to let the rest of the tree go on for LingerTime after the program has ended. The
// host writes it before it starts the shim.
const (
	Linger     = 0xFF
	LingerTime = time.Second
)

// Probe orders a shim to report [Signaled] if that is due, and then to answer with [Added].
const Probe = 0xF8

// A shim reports to the host in records. A record is one of these bytes, followed by a little-endian 32-bit value.
const (
	Ready    = 'r' // A lasting shim takes requests.
	Started  = 's' // The program runs. The value is its process ID.
	Failed   = 'f' // The program could not be started. The value is the errno.
	Exited   = 'x' // The program has ended. The value is its wait status.
	Exceeded = 'e' // The tree has exceeded a limit and is being killed. The value is the Resource.
	Added    = 'a' // The answer to [Add]. The value is 1, or 0 if the deadline had passed.
	Expired  = 'd' // A deadline has passed, and the tree is being killed. The value is the low half of its ID.
	// NotHidden is the only record of a shim that has failed to hide files, see [Hiding]. The value is the errno.
	NotHidden = 'h'
	// Signaled says that a signal has asked the shim itself to end before the program had ended. The tree is being
	// killed. The record precedes Exited, and may be repeated.
	Signaled = 'k'
	// Gone is the last record of a tree: the whole tree has ended and is reaped. With Linger, the value is the number
	// of processes that were killed after the program had ended.
	Gone = 'g'
)

// RecordSize is the length of a record in bytes.
const RecordSize = 5
