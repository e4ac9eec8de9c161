package peeruser

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
)

const hasLookup = true

var (
	errNoSocket = errors.New("sock_diag has found no socket")
	// hasDiag says that sock_diag has found a socket before, so that errNoSocket needs no slow search.
	hasDiag atomic.Bool
)

// lookup returns the user who holds the socket at from that is connected to to.
//
// The kernel keeps a socket for a while after its process has closed it, and may then report root as its user. Such a socket
// has no inode, and does not count.
func lookup(from, to netip.AddrPort) (uid uint32, err error) {
	switch uid, err := askKernel(from, to); {
	case err == nil:
		hasDiag.Store(true)
		return uid, nil
	case errors.Is(err, errUnknown), errors.Is(err, errNoSocket) && hasDiag.Load():
		return 0, errUnknown
	}
	// A kernel without the module tcp_diag gives the same error as for a missing socket, and a sandbox may forbid netlink.
	for range 3 { // A read may skip a row while other sockets close.
		for _, path := range []string{"/proc/net/tcp", "/proc/net/tcp6"} { // A socket of IPv6 can also connect to IPv4.
			if uid, err := searchFile(path, from, to); !errors.Is(err, errUnknown) {
				return uid, err
			}
		}
	}
	return 0, errUnknown
}

// sockDiagByFamily is the type of the messages of sock_diag(7).
const sockDiagByFamily = 20

// A socketID is a struct inet_diag_sockid. Its ports and hosts are in network byte order.
type socketID struct {
	FromPort, ToPort [2]byte
	From, To         [16]byte
	Interface        uint32
	Cookie           [2]uint32
}

// A diagRequest is a message with a struct inet_diag_req_v2.
type diagRequest struct {
	Header           syscall.NlMsghdr
	Family, Protocol uint8
	_                [2]uint8
	States           uint32
	ID               socketID
}

// A diagAnswer is a message with a struct inet_diag_msg.
type diagAnswer struct {
	Header     syscall.NlMsghdr
	_          [4]uint8
	ID         socketID
	_          [3]uint32
	UID, Inode uint32
}

// askKernel finds the user of the socket between from and to by sock_diag(7), whose time does not grow with the number
// of sockets.
func askKernel(from, to netip.AddrPort) (uid uint32, err error) {
	const all = ^uint32(0)
	request := diagRequest{Family: syscall.AF_INET6, Protocol: syscall.IPPROTO_TCP, States: all, ID: socketID{Cookie: [2]uint32{all, all}}}
	request.Header = syscall.NlMsghdr{Len: uint32(binary.Size(request)), Type: sockDiagByFamily, Flags: syscall.NLM_F_REQUEST}
	if from.Addr().Is4() {
		request.Family = syscall.AF_INET
	}
	binary.BigEndian.PutUint16(request.ID.FromPort[:], from.Port())
	binary.BigEndian.PutUint16(request.ID.ToPort[:], to.Port())
	copy(request.ID.From[:], from.Addr().AsSlice())
	copy(request.ID.To[:], to.Addr().AsSlice())
	answer, err := exchange(request)
	if err != nil {
		return 0, err
	}
	if answer.Header.Type != sockDiagByFamily {
		return 0, errNoSocket
	}
	// If there is no such connection, the kernel answers with a socket that listens at from. That has no port to which it
	// is connected.
	if answer.ID.ToPort != request.ID.ToPort || answer.Inode == 0 {
		return 0, errUnknown
	}
	return answer.UID, nil
}

// exchange returns the kernel's answer to request. It never waits, because the kernel answers before the send returns.
func exchange(request diagRequest) (answer diagAnswer, err error) {
	message, err := binary.Append(nil, binary.NativeEndian, request)
	if err != nil {
		return answer, err
	}
	fd, err := syscall.Socket(syscall.AF_NETLINK, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC|syscall.SOCK_NONBLOCK, syscall.NETLINK_INET_DIAG)
	if err != nil {
		return answer, err
	}
	defer syscall.Close(fd) //nolint:errcheck // It only frees the socket.
	// A connected socket gets no messages from other processes.
	if err := syscall.Connect(fd, &syscall.SockaddrNetlink{Family: syscall.AF_NETLINK}); err != nil {
		return answer, err
	}
	if _, err := syscall.Write(fd, message); err != nil {
		return answer, err
	}
	reply := make([]byte, binary.Size(answer)) // The attributes that follow are cut off.
	n, err := syscall.Read(fd, reply)
	if err != nil {
		return answer, err
	}
	_, err = binary.Decode(reply[:n], binary.NativeEndian, &answer)
	return answer, err
}

// searchFile finds the user of the socket between from and to in one table of /proc.
func searchFile(path string, from, to netip.AddrPort) (uid uint32, err error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return 0, errUnknown
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	if strings.HasSuffix(path, "6") {
		return search(f, procAddr(as6(from)), procAddr(as6(to)))
	}
	return search(f, procAddr(from), procAddr(to))
}

// search returns the user of the row of table that has these two addresses.
func search(table io.Reader, from, to string) (uid uint32, err error) {
	// Columns after the addresses, see proc_net(5).
	const (
		user  = 4
		inode = 6
	)
	addresses := ": " + from + " " + to + " "
	rows := bufio.NewScanner(table)
	for rows.Scan() {
		_, rest, _ := strings.Cut(rows.Text(), addresses)
		if row := strings.Fields(rest); len(row) > inode && row[inode] != "0" {
			id, err := strconv.ParseUint(row[user], 10, 32)
			return uint32(id), err
		}
	}
	if err := rows.Err(); err != nil {
		return 0, err
	}
	return 0, errUnknown
}

// as6 returns addr as a socket of IPv6 has it.
func as6(addr netip.AddrPort) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom16(addr.Addr().As16()), addr.Port())
}

// procAddr returns addr as /proc prints it, like 0100007F:1F90. The host consists of 32-bit words in the byte order of
// the machine.
func procAddr(addr netip.AddrPort) string {
	var text []byte
	for host := addr.Addr().AsSlice(); len(host) > 0; host = host[4:] {
		text = fmt.Appendf(text, "%08X", binary.NativeEndian.Uint32(host))
	}
	return fmt.Sprintf("%s:%04X", text, addr.Port())
}
