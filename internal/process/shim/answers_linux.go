package shim

import (
	"encoding/binary"
	"strconv"
	"strings"
	"syscall"
)

// A frozen host does not remove the deadline of a job that its worker has finished. The answer then waits in the
// worker's pipe, so the shim looks there before it kills. Package worker describes the frames.

const (
	answersFD   = 4 // The worker's descriptor for its frames.
	lengthSize  = 4 // The length of a frame's JSON comes first.
	nonblocking = 2 // SPLICE_F_NONBLOCK
	// maxLength is below the value of any four bytes of JSON, so the middle of a JSON text is not taken for a frame.
	maxLength = '\t'<<24 - 1
)

// openAnswers returns a descriptor for [peek] at the frames of a worker that gets these files, or -1.
func openAnswers(files []uintptr) int {
	if len(files) <= answersFD {
		return -1
	}
	path := "/proc/self/fd/" + strconv.Itoa(int(files[answersFD]))
	fd, _ := syscall.Open(path, syscall.O_RDONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	return fd
}

// peek returns the unread bytes of a pipe, and leaves them there. After a failure, it returns fewer or none.
func peek(pipe int) string {
	var copied [2]int
	size := fcntl(pipe, syscall.F_GETPIPE_SZ, 0)
	if size <= 0 || syscall.Pipe2(copied[:], syscall.O_CLOEXEC) != nil {
		return ""
	}
	fcntl(copied[1], syscall.F_SETPIPE_SZ, size)
	_, _ = syscall.Tee(pipe, copied[1], size, nonblocking)
	_ = syscall.Close(copied[1])
	b := make([]byte, size)
	n, _ := syscall.Read(copied[0], b)
	_ = syscall.Close(copied[0])
	return string(b[:max(0, n)])
}

// answeredJobs returns the jobs whose result or error is among frames. The last frame may be cut, because a pipe holds
// only the start of a large one.
func answeredJobs(frames string) (ids []uint64) {
	for len(frames) > lengthSize && frames[lengthSize] == '{' {
		length := binary.BigEndian.Uint32([]byte(frames[:lengthSize]))
		if length > maxLength {
			break
		}
		end := min(len(frames), lengthSize+int(length))
		members := membersOf(frames[lengthSize:end])
		id, err := strconv.ParseUint(members[`"id"`], 10, 64)
		if kind := members[`"frame"`]; err == nil && (kind == `"result"` || kind == `"error"`) {
			ids = append(ids, id)
		}
		raw, _ := strconv.Atoi(members[`"bytes"`])
		text, _ := strconv.Atoi(members[`"text"`])
		frames = frames[end:]
		frames = frames[min(len(frames), max(0, raw, text)):]
	}
	return ids
}

// membersOf returns the names and values of a JSON object as they are written. It leaves out a member that is cut.
// The package comment says why encoding/json is not used.
func membersOf(object string) map[string]string {
	members := make(map[string]string)
	depth, start := 0, 1
	isInString := false
	for i := 1; i < len(object); i++ {
		switch c := object[i]; {
		case c == '\\':
			i++
		case c == '"':
			isInString = !isInString
		case !isInString:
			switch {
			case depth == 0 && (c == ',' || c == '}'):
				name, value, _ := strings.Cut(object[start:i], ":")
				members[strings.TrimSpace(name)] = strings.TrimSpace(value)
				start = i + 1
			case c == '{' || c == '[':
				depth++
			case c == '}' || c == ']':
				depth--
			}
		}
	}
	return members
}
