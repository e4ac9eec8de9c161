package shim

import (
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// Lasting is the only argument of a shim that runs many programs, one after another. That saves the start of a
// process for each, which costs more than many programs do.
//
// Such a shim reports [Ready], and then waits for a [Request]. After [Gone] or [Failed] it waits for the next one,
// and ignores orders that came too late. It exits when its socket ends.
const Lasting = "--lasting"

// LastingEnv is the environment of a lasting shim, which has work for one thread. The signals with which Go interrupts
// a goroutine would only end its waits early. GOGC keeps its heap near 400 KiB, which would grow to 4 MiB by default.
var LastingEnv = []string{"GOMAXPROCS=1", "GODEBUG=asyncpreemptoff=1", "GOGC=10"}

// A Request gives a lasting shim its next Job. The program's three standard files travel with its first byte, and
// the program gets no others. All Requests to one shim have the same kind of Restrictions, because the shim cannot
// undo some of them.
//
// A lasting shim leaves the temporary directory and the groups of the limits to the host, which may still need them.
// But when it exits, it removes those of its last Request. A Request without a Path only replaces these.
type Request struct {
	Job
	Env    []string // The whole environment of the program. The shim itself never has it.
	Linger bool     // See [Linger].
}

const (
	// next is the first byte of a Request. A little-endian 32-bit length follows, and then fields that are separated by
	// zero bytes.
	next       = 0xFE
	headerSize = 5
	// maxRequest is more than Linux allows for the arguments and variables of a program.
	maxRequest = 8 << 20
)

// Encode returns the bytes of r. Its errors are those that starting such a program would give.
func (r Request) Encode() ([]byte, error) {
	if r.Path == "" {
		r.Args = []string{""}
	}
	fields := slices.Concat([]string{strconv.FormatBool(r.Linger), strconv.Itoa(len(r.Env))}, r.Env, r.Argv())
	size := len(fields) - 1
	for _, f := range fields {
		size += len(f)
		if strings.IndexByte(f, 0) >= 0 {
			return nil, syscall.EINVAL
		}
	}
	if size > maxRequest {
		return nil, syscall.E2BIG
	}
	b := binary.LittleEndian.AppendUint32(append(make([]byte, 0, headerSize+size+1), next), uint32(size))
	for _, f := range fields {
		b = append(append(b, f...), 0)
	}
	return b[:headerSize+size], nil
}

// parseRequest is the inverse of [Request.Encode], for the bytes after the header.
func parseRequest(body string) (Request, error) {
	fields := strings.Split(body, "\x00")
	if len(fields) < 2 {
		return Request{}, errUsage
	}
	linger, err := strconv.ParseBool(fields[0])
	if err != nil {
		return Request{}, errUsage
	}
	variables, err := strconv.Atoi(fields[1])
	fields = fields[2:]
	if err != nil || variables < 0 || variables > len(fields) {
		return Request{}, errUsage
	}
	job, err := parse(fields[variables:])
	return Request{Job: job, Env: fields[:variables], Linger: linger}, err
}
