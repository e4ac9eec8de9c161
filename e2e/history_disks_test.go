//go:build linux

package e2e_test

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"
)

// A loopDisk is an ext4 file system in memory, which can fail and hang. It has no mount point and is only reached
// through an open file, so it goes with the process of the test.
type loopDisk struct{ image, root *os.File }

// pathOfOpen returns a path by which other processes reach an open file of the test.
func pathOfOpen(f *os.File) string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), f.Fd()) }

// mountLoopDisks gives each server a loopDisk as its state directory, if this machine can do that.
func (h *history) mountLoopDisks() {
	h.Helper()
	const overhead = 4 << 20 // The journal and the inodes.
	for _, m := range h.withRoles("r") {
		image := h.newImage()
		succeed(h.T, image.Truncate(diskSize()+overhead))
		var root *os.File
		err := runTool("mkfs.ext4", "-q", "-m", "0", pathOfOpen(image))
		if err == nil {
			root, err = h.mountImage(image)
		}
		if err != nil {
			h.Logf("the faults disk-fail and disk-hang are left out: %v", err)
			return
		}
		succeed(h.T, root.Chmod(0o700))
		m.loop = &loopDisk{image, root}
		m.disk = pathOfOpen(root)
	}
	h.hasLoopDisks = true
}

func runTool(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, out)
	}
	return nil
}

// newImage returns an empty file in memory.
func (h *history) newImage() *os.File {
	h.Helper()
	fd, err := unix.MemfdCreate("disk", unix.MFD_CLOEXEC)
	succeed(h.T, err)
	image := os.NewFile(uintptr(fd), "disk")
	h.Cleanup(func() { _ = image.Close() })
	return image
}

// mountImage opens the root directory of the file system in image.
func (h *history) mountImage(image *os.File) (*os.File, error) {
	h.Helper()
	dir := h.newDir()
	if err := runTool("mount", "--no-canonicalize", "-t", "ext4", "-o", "loop", pathOfOpen(image), dir); err != nil {
		return nil, err
	}
	root, err := os.Open(dir)
	succeed(h.T, errors.Join(err, unix.Unmount(dir, unix.MNT_DETACH)))
	h.Cleanup(func() { _ = root.Close() })
	return root, nil
}

// failDisk lets each access to d fail with EIO, as when its device is gone. Writes that were not synced are lost.
func (h *history) failDisk(d *loopDisk) {
	h.Helper()
	const shutdown, withoutFlush = 0x8004587D, 2 // EXT4_IOC_SHUTDOWN and EXT4_GOING_FLAGS_NOLOGFLUSH.
	succeed(h.T, unix.IoctlSetPointerInt(int(d.root.Fd()), shutdown, withoutFlush))
}

// remountDisk brings a failed disk back at its path, as a reboot does. It mounts a copy, because the kernel may not have
// released the failed file system yet.
func (h *history) remountDisk(d *loopDisk) {
	h.Helper()
	image := h.newImage()
	_, err := io.Copy(image, io.NewSectionReader(d.image, 0, 2*diskSize()))
	succeed(h.T, err)
	root, err := h.mountImage(image)
	succeed(h.T, err)
	succeed(h.T, unix.Dup3(int(root.Fd()), int(d.root.Fd()), unix.O_CLOEXEC))
	d.image = image
}

// hangDisk blocks each write to d until resume is called. No signal ends a process that is blocked so. Therefore a child
// thaws the disk when its input closes, which also happens if the test is killed.
func (h *history) hangDisk(d *loopDisk) (resume func()) {
	h.Helper()
	cmd := exec.Command("sh", "-c", "trap '' PIPE; fsfreeze -f /dev/fd/3 || exit; echo frozen; read _; fsfreeze -u /dev/fd/3")
	cmd.ExtraFiles = []*os.File{d.root}
	input, err := cmd.StdinPipe()
	succeed(h.T, err)
	freezer := launch(h.T, nil, cmd)
	resume = func() {
		_ = input.Close() // The cleanup closes it again.
		if code := freezer.wait(); code != 0 {
			h.Errorf("fsfreeze has exited with %d", code)
		}
	}
	h.Cleanup(resume)
	freezer.prints(1, "^frozen$")
	return resume
}
