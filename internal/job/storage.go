package job

import (
	"errors"

	"github.com/tandem-actors/tandem/cluster"
)

// These labels tell other processes that a node could not store the files of a job, whose program has not begun.
const (
	// TypeNoStorage says that the same files would fail on that node again.
	TypeNoStorage = "no_storage"
	// TypeStorageInUse says that the files of other jobs took room meanwhile, so a later attempt may succeed.
	TypeStorageInUse = "storage_in_use"
)

// A NotStoredError wraps the error of a pool that could not store the files of a job. The program has not begun. Only
// the client can send the job to another node, because nobody else keeps its files.
type NotStoredError struct {
	Err    error
	Source string // The pool, as name@node.
	Label  string // [TypeNoStorage] or [TypeStorageInUse].
}

func (e *NotStoredError) Error() string { return e.Err.Error() }

// Unwrap returns the error of the pool.
func (e *NotStoredError) Unwrap() error { return e.Err }

// IsStorageType reports whether the error of an [Exec] says by that label that the node could not store the files.
func IsStorageType(label string) bool { return label == TypeNoStorage || label == TypeStorageInUse }

// NotStored returns nil unless err, the error of an [Exec], says that the pool p could not store the files sent with
// the job. An error that arose in another actor, and that p only passed on, does not count. Neither does one that is
// merely the cause of a cancel.
func NotStored(p *cluster.Portal, err error) *NotStoredError {
	remote, ok := errors.AsType[*cluster.RemoteError](err)
	if !ok || !remote.Source.Equal(p.ID()) || errors.As(err, new(*cluster.Canceled)) {
		return nil
	}
	if IsStorageType(remote.Type) {
		return &NotStoredError{err, p.ID().String(), remote.Type}
	}
	return nil
}
