package shim

import (
	"os"
	"path"
	"syscall"
	"time"
)

// A Leaf is the directory of a control group (version 2) that contains only one tree. The kernel can kill such a
// group atomically, however fast its processes fork. The empty Leaf stands for no group: Kill and Remove do
// nothing.
type Leaf string

// Open creates the group, and returns a descriptor for starting a program in it.
func (l Leaf) Open() (fd int, err error) {
	if err := syscall.Mkdir(string(l), 0o755); err != nil {
		return -1, err
	}
	fd, err = syscall.Open(string(l), syscall.O_RDONLY|syscall.O_DIRECTORY|syscall.O_CLOEXEC, 0)
	if err != nil {
		_ = syscall.Rmdir(string(l))
	}
	return fd, err
}

// Kill kills all processes in the group and in the groups below it.
func (l Leaf) Kill() error {
	if l == "" {
		return nil
	}
	return os.WriteFile(path.Join(string(l), "cgroup.kill"), []byte("1"), 0)
}

// Remove removes the group and those that the tree has created below it. Their processes must have ended. Remove
// retries for about 50 ms, because the kernel may take a moment to notice that.
func (l Leaf) Remove() {
	if l == "" {
		return
	}
	for range 50 {
		err := syscall.Rmdir(string(l))
		switch err {
		case syscall.EBUSY, syscall.EINTR:
		default:
			return
		}
		entries, _ := os.ReadDir(string(l))
		for _, entry := range entries {
			if entry.IsDir() {
				Leaf(path.Join(string(l), entry.Name())).Remove()
			}
		}
		time.Sleep(time.Millisecond)
	}
}
