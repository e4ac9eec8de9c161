package logins

import (
	"errors"
	"os"
	"time"

	"github.com/tandem-actors/tandem/internal/base/statedir"
)

const (
	// LocalFile has the local cluster.
	LocalFile = "local.json"
	// LocalName stands for the local cluster wherever a saved one can be named.
	LocalName = "local"

	// announceTimeout allows for a command that is just testing the lock.
	announceTimeout = 200 * time.Millisecond
)

// A Local is a cluster that runs on this machine. Its command holds the lock of the file.
type Local struct {
	Version int    `json:"version"`
	Host    string `json:"host"` // A home may be shared by machines.
	PID     int    `json:"pid"`  // For clients that cannot test a lock.
	Cluster
	NATS  string `json:"nats"`
	Realm string `json:"realm"`
	Keys  string `json:"keys,omitempty"`
}

// ErrAnnounced says that another local cluster of this user runs.
var ErrAnnounced = errors.New("another local cluster runs already")

// Announce lets commands and clients find l, until withdraw is called or the process ends.
func Announce(l Local) (withdraw func(), err error) {
	path, err := PathOf(LocalFile)
	if err != nil {
		return nil, err
	}
	file, err := lockOf(path)
	if err != nil {
		return nil, err
	}
	lock, err := file.AwaitLock(announceTimeout)
	if errors.Is(err, statedir.ErrInUse) {
		return nil, ErrAnnounced
	}
	if err != nil {
		return nil, err
	}
	l.Version = formatVersion
	l.PID = os.Getpid()
	l.Host, _ = os.Hostname() // Readers fail in the same way.
	if err := write(path, l); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return func() {
		_ = os.Remove(path) // Without the lock, the file counts for nothing.
		_ = lock.Close()
	}, nil
}

// RunningLocal returns the local cluster. ok is false if none runs. It removes the file of one that was killed.
func RunningLocal() (l Local, ok bool, err error) {
	exists, err := read(LocalFile, &l, &l.Version)
	if host, _ := os.Hostname(); !exists || l.Host != host {
		return l, false, err
	}
	path, err := PathOf(LocalFile)
	if err != nil {
		return l, false, err
	}
	file, err := lockOf(path)
	if err != nil {
		return l, true, nil //nolint:nilerr // In a home that is read-only, the file must do.
	}
	lock, err := file.Lock()
	if err != nil {
		return l, true, nil //nolint:nilerr // The cluster has the lock.
	}
	_ = os.Remove(path) // If it stays, the next command tries again.
	return l, false, lock.Close()
}
