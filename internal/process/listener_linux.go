package process

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
)

// OutsiderListens reports whether a process outside of the tree listens for TCP connections to addr. It reports
// false if /proc cannot tell.
func (t *Tree) OutsiderListens(addr netip.AddrPort) bool {
	return slices.ContainsFunc(listeners(addr), func(l listener) bool {
		for range 2 { // One look can miss a socket that passes from a parent to a new child.
			if t.mayHold(l) {
				return false
			}
		}
		return slices.Contains(listeners(addr), l) // Otherwise the tree may have closed it meanwhile.
	})
}

// A listener is a listening socket, as /proc shows it.
type listener struct{ inode, uid string }

// mayHold reports false if no process of the tree has the socket l.
func (t *Tree) mayHold(l listener) bool {
	members, err := t.walk(func(member) bool { return false })
	return err != nil || slices.ContainsFunc(members, func(p member) bool {
		fds, err := os.ReadDir(procPath(p.pid, "fd"))
		isHidden := errors.Is(err, fs.ErrPermission)
		for _, fd := range fds {
			to, err := os.Readlink(procPath(p.pid, "fd/"+fd.Name()))
			if to == "socket:["+l.inode+"]" {
				return true
			}
			isHidden = isHidden || errors.Is(err, fs.ErrPermission)
		}
		// The descriptors of another user are hidden. Only the owner of the socket can be compared then.
		return isHidden && socketUser(p.pid) == l.uid
	})
}

// socketUser returns the user ID that the sockets of a process get.
func socketUser(pid int) string {
	status, _ := os.ReadFile(procPath(pid, "status"))
	for line := range strings.Lines(string(status)) {
		if ids := strings.Fields(line); len(ids) == 5 && ids[0] == "Uid:" {
			return ids[4] // The filesystem user ID.
		}
	}
	return ""
}

// listeners returns the sockets that may accept a TCP connection to addr.
func listeners(addr netip.AddrPort) (all []listener) {
	// Columns, see proc_net(5).
	const (
		local = 1
		state = 3
		uid   = 7
		inode = 9
	)
	const listening = "0A"
	for _, path := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		f, err := os.Open(path)
		if err != nil {
			continue
		}
		rows := bufio.NewScanner(f)
		for rows.Scan(); rows.Scan(); { // The first row has the names of the columns.
			row := strings.Fields(rows.Text())
			if len(row) <= inode || row[state] != listening {
				break // Listeners come first, and a busy machine has many other sockets.
			}
			at := parseProcAddr(row[local])
			if at.Port() == addr.Port() && (at.Addr().IsUnspecified() || at.Addr() == addr.Addr()) {
				all = append(all, listener{row[inode], row[uid]})
			}
		}
		_ = f.Close()
	}
	return all
}

// parseProcAddr parses an address like 0100007F:1F90. The host consists of 32-bit words in the byte order of the
// machine.
func parseProcAddr(text string) netip.AddrPort {
	host, portText, _ := strings.Cut(text, ":")
	var ip []byte
	for ; len(host) >= 8; host = host[8:] {
		word, _ := strconv.ParseUint(host[:8], 16, 32)
		ip = binary.NativeEndian.AppendUint32(ip, uint32(word))
	}
	addr, _ := netip.AddrFromSlice(ip)
	port, _ := strconv.ParseUint(portText, 16, 16)
	return netip.AddrPortFrom(addr.Unmap(), uint16(port))
}
