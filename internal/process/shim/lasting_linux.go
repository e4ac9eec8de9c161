package shim

import (
	"encoding/binary"
	"syscall"
)

const setDumpable = 4 // PR_SET_DUMPABLE

// serve carries out the requests of the host until it is gone. See [Lasting].
func (s *shim) serve() {
	// The memory of this process has the variables of earlier programs, which later ones must not read in /proc.
	_ = prctl(setDumpable, 0, 0)
	var last *Restrictions
	report(nil, Ready, 0)
	for {
		r, files, ok := readRequest()
		if !ok {
			s.dropLeaf()
			last.release()
			return
		}
		last = r.Restrictions
		if r.Path != "" {
			s.runRequest(r, files)
		}
	}
}

// runRequest runs the program of r, and returns when its tree is gone.
func (s *shim) runRequest(r Request, files []uintptr) {
	t, err := s.start(r, files)
	for _, fd := range files { // The other end of a pipe sees EOF only when the shim has closed its copy too.
		_ = syscall.Close(int(fd))
	}
	if err == nil {
		t.mayBeShort = true
		t.run()
	}
	if isSignaled() { // A signal that this program has sent must not end the next program.
		refuseOrders()
	}
	if err != nil {
		reportFailure(err)
		return
	}
	if t.hasKilled || s.leafHasGroups() { // On some kernels, a killed group also kills its next process.
		s.dropLeaf()
	}
	report(t.pending, Gone, t.killed)
}

// readRequest waits for the next request, and returns it with its files. ok is false if the host is gone.
func readRequest() (r Request, files []uintptr, ok bool) {
	var header [headerSize]byte
	var control [64]byte
	poll([]pollFD{{fd: hostFD, wanted: readable}}, briefWait, true)
	for header[0] != next { // Other bytes are orders for the tree before.
		n, controlSize, _, _, err := syscall.Recvmsg(hostFD, header[:1], control[:], syscall.MSG_CMSG_CLOEXEC)
		if n <= 0 && err != syscall.EINTR {
			return r, nil, false
		}
		if n > 0 && isDeadlineOrder(header[0]) {
			_, _ = readDeadlineOrder(header[0]) // If the host is gone, the next read notices it.
		}
		if messages, _ := syscall.ParseSocketControlMessage(control[:controlSize]); len(messages) > 0 {
			fds, _ := syscall.ParseUnixRights(&messages[0])
			for _, fd := range fds {
				files = append(files, uintptr(fd))
			}
		}
	}
	if !readFull(header[1:]) {
		return r, nil, false
	}
	body := make([]byte, min(maxRequest, binary.LittleEndian.Uint32(header[1:])))
	if !readFull(body) {
		return r, nil, false
	}
	r, err := parseRequest(string(body))
	return r, files, err == nil && (r.Path == "" || len(files) == 3)
}

// readFull fills b from the socket, and reports whether it could.
func readFull(b []byte) bool {
	for len(b) > 0 {
		n, err := syscall.Read(hostFD, b)
		if n <= 0 && err != syscall.EINTR {
			return false
		}
		b = b[max(0, n):]
	}
	return true
}

// leafHasGroups reports whether a tree has left control groups below the shim's.
func (s *shim) leafHasGroups() bool {
	var st syscall.Stat_t
	return s.leaf != "" && (syscall.Fstat(s.leafFD, &st) != nil || st.Nlink > 2)
}
