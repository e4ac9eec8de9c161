package fitness

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/tandem-actors/tandem/internal/link/finding"
)

const (
	probeRounds = 2 // From the start of one probe to that of the next.
	hangRounds  = 4 // A probe that takes so many hangs.
	probeFile   = ".disk-probe"
)

var errDiskHangs = finding.Disk.Errorf("its disk does not answer")

// A Disk probes the disk of a directory in the background. Only one probe runs at a time, so a disk that hangs holds
// one goroutine. It is not safe for concurrent use.
type Disk struct {
	probe   func() error
	result  chan error // Of the running probe, or nil.
	rounds  int        // Since the last probe began.
	fault   error
	probing sync.WaitGroup
}

// NewDisk returns a Disk for dir. The caller must close it.
func NewDisk(dir string) *Disk {
	return &Disk{probe: func() error { return writeProbe(filepath.Join(dir, probeFile)) }}
}

// Check returns why the disk cannot be used, or nil. It is called once in each round, and never blocks.
func (d *Disk) Check() error {
	d.rounds++
	select {
	case err := <-d.result:
		d.result, d.fault = nil, deviceFault(err)
	default:
	}
	switch {
	case d.result != nil && d.rounds >= hangRounds:
		d.fault = errDiskHangs
	case d.result == nil && d.rounds >= probeRounds:
		result := make(chan error, 1)
		d.result, d.rounds = result, 0
		d.probing.Go(func() { result <- d.probe() })
	}
	return d.fault
}

// Close waits for the running probe, and so for as long as the disk hangs.
func (d *Disk) Close() { d.probing.Wait() }

// writeProbe writes a byte through to the disk. It removes the file first, so that nothing stays after a crash.
func writeProbe(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_ = os.Remove(path) // If it stays, the next probe uses it again.
	_, err = f.Write([]byte{0})
	return cmp.Or(err, f.Sync(), f.Close())
}

// deviceFault returns an error for clients if err says that the disk has failed. A full disk or a missing permission is
// no such failure: the store reports those if they matter.
func deviceFault(err error) error {
	for _, errno := range []syscall.Errno{syscall.EIO, syscall.EROFS, syscall.ENXIO, syscall.ENODEV, syscall.ESTALE, syscall.ENOTCONN} {
		if errors.Is(err, errno) {
			return finding.Finding{Code: finding.Disk, Cause: errno.Error()}.Errorf("its disk has failed: %w", errno)
		}
	}
	return nil
}
