package pool

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"syscall"

	"github.com/tandem-actors/tandem/cluster"
	jobs "github.com/tandem-actors/tandem/internal/job"
)

// A storageError says that the node could not store the files of a job, for a reason of its own.
type storageError struct {
	cause   error
	dir     string // Where the node keeps the files of jobs.
	isInUse bool   // See jobs.TypeStorageInUse.
	isEarly bool   // The job has not started, so its caller has sent nothing.
}

// Error names the cause, and what the operator can do. The advice depends on whether other jobs took the room
// (isInUse), and whether the disk failed before the job sent any files (isEarly).
func (e *storageError) Error() string {
	fix := "make room there, or set the node's $TMPDIR to another disk"
	switch {
	case e.isInUse:
		fix = "other jobs had files there, too; run fewer at once, or " + fix
	case e.isEarly:
		fix = "not even one byte fits; " + fix
	default:
		fix = "send less, " + fix
	}
	return fmt.Sprintf("the program has not begun, because its node cannot store the job's files in %s (%s): %s", e.dir, e.why(), fix)
}

// why returns the cause without the name of a file, which other owners must not see.
func (e *storageError) why() string {
	if errno, ok := errors.AsType[syscall.Errno](e.cause); ok {
		return errno.Error()
	}
	return e.cause.Error()
}

// Unwrap returns [cluster.ErrBusy] if the disk failed before the caller sent any input (isEarly). Callers
// then try another pool. Otherwise it returns nil, because the job has already consumed input.
func (e *storageError) Unwrap() error {
	if e.isEarly {
		return cluster.ErrBusy
	}
	return nil
}

// ErrorType returns the label by which other processes recognize this error.
func (e *storageError) ErrorType() string {
	if e.isInUse {
		return jobs.TypeStorageInUse
	}
	return jobs.TypeNoStorage
}

// diskErrors are the errors for which a file system is to blame, and not what is written to it.
var diskErrors = []syscall.Errno{
	syscall.ENOSPC, syscall.EDQUOT, syscall.EFBIG, syscall.EROFS, syscall.EIO, syscall.ESTALE, syscall.ENOTCONN, syscall.ENODEV, errCorrupt,
}

// errCorrupt is EUCLEAN, with which ext4 and XFS report damage. Only Linux has it.
const errCorrupt = syscall.Errno(117)

func isDiskError(err error) bool {
	errno, ok := errors.AsType[syscall.Errno](err)
	return ok && slices.Contains(diskErrors, errno)
}

// lacksDirectory reports whether err, with which a job could not be set up, says that its directory cannot be made.
func lacksDirectory(err error) bool {
	failure, ok := errors.AsType[*fs.PathError](err)
	return ok && failure.Op == "mkdir"
}
