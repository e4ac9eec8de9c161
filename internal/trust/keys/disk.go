package keys

import (
	"errors"
	"time"
)

const (
	// Limit (cluster): Time to read a file of keys again: {}. Keys and certificates stay as they were, and requests with a
	// token get status 503.
	diskTimeout = 2 * time.Second
	// diskSteps divides that wait. A single timer would also fire when this process was suspended.
	diskSteps = 4
)

var errDiskHangs = errors.New("the disk does not answer")

// A diskAccess limits the wait for one file. At most one of its reads runs at a time. It is not safe for concurrent use.
// A nil diskAccess waits without a limit.
type diskAccess struct {
	overdue <-chan struct{} // It is closed when the last read that took too long has ended. It may be nil.
}

// inTime returns what read returns for path and limit, or an [*Error] after diskTimeout. While an earlier read still
// hangs, it fails at once.
func inTime[T any](d *diskAccess, read func(path string, limit int64) (T, error), path string, limit int64) (none T, _ error) {
	if d == nil {
		return read(path, limit)
	}
	hangs := &Error{path, errDiskHangs, "check the disk of this machine"}
	if d.overdue != nil {
		select {
		case <-d.overdue:
		default:
			return none, hangs
		}
	}
	var value T
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		value, err = read(path, limit)
	}()
	for range diskSteps {
		select {
		case <-done:
			return value, err
		case <-time.After(diskTimeout / diskSteps):
		}
	}
	d.overdue = done
	return none, hangs
}
