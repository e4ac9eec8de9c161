//go:build unix

package process

import (
	"errors"
	"os"
	"strconv"
	"syscall"
)

// inodeOf returns the inode of f as a number, or "".
func inodeOf(f *os.File) string {
	info, err := f.Stat()
	if err != nil {
		return ""
	}
	return strconv.FormatUint(info.Sys().(*syscall.Stat_t).Ino, 10)
}

// copy passes what the program writes to its [Tap], until the pipe ends.
func (p *tapped) copy() {
	raw, err := p.from.SyscallConn()
	n := 1
	read := func(fd uintptr) (isDone bool) {
		var failure error
		n, failure = p.read(fd)
		return !errors.Is(failure, syscall.EAGAIN)
	}
	for err == nil && n > 0 {
		err = raw.Read(read)
	}
}

// sync passes on what the pipe holds now, which is 16 pages at most.
func (p *tapped) sync() {
	if raw, err := p.from.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // It fails if the pipe has been read to its end.
			for left := 16 * os.Getpagesize(); left >= 0; left -= len(p.buf) {
				if n, _ := p.read(fd); n < len(p.buf) {
					return
				}
			}
		})
	}
}

// read reads once, without waiting for the program, and passes the bytes on.
func (p *tapped) read(fd uintptr) (n int, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for err = syscall.EINTR; errors.Is(err, syscall.EINTR); {
		n, err = syscall.Read(int(fd), p.buf[:])
	}
	p.pass(n)
	return n, err
}
