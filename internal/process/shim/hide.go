package shim

import (
	"io/fs"
	"strconv"
	"strings"
)

// Hiding is argument 1 of a shim that first hides files from itself, and then becomes the shim of its further arguments.
// Only a new program leaves no thread with the earlier rights.
const Hiding = "--hide"

// A Method is a way to hide files.
type Method string

// The methods. For the first two, the host starts the shim in those namespaces, with CAP_SYS_ADMIN.
const (
	MountNamespace Method = "mount"
	UserNamespace  Method = "user"
	Landlock       Method = "landlock"
)

// HidingArgv returns the arguments of a shim that hides files. The descriptor fd is a ruleset for [Landlock], and
// otherwise a file with the result of [EncodeCovers]. uid and gid are those of the host, which a new user namespace does
// not tell. then has the path of the shim and all its arguments. If it is empty, the shim exits after the trial.
func HidingArgv(m Method, fd, uid, gid int, then ...string) []string {
	return append([]string{Name, Hiding, string(m), strconv.Itoa(fd), strconv.Itoa(uid), strconv.Itoa(gid)}, then...)
}

// A Cover makes a file or directory look empty.
type Cover struct {
	Path string
	// Inode is what Path must lead to. A program could otherwise move a secret away just before it is covered.
	Inode uint64
	// Files are all that the directory then has.
	Files []File
}

// A File is shown in a [Cover].
type File struct {
	Name    string // Relative to the directory.
	Mode    fs.FileMode
	Content string
}

// EncodeCovers returns a line for each cover, which is followed by a line for each of its files.
func EncodeCovers(covers []Cover) []byte {
	var b []byte
	line := func(number uint64, texts ...string) {
		b = strconv.AppendUint(b, number, 10)
		for _, text := range texts {
			b = strconv.AppendQuote(append(b, '\t'), text)
		}
		b = append(b, '\n')
	}
	for _, c := range covers {
		line(c.Inode, c.Path)
		for _, f := range c.Files {
			line(uint64(f.Mode), f.Name, f.Content)
		}
	}
	return b
}

// parseCovers is the inverse of [EncodeCovers].
func parseCovers(text string) (covers []Cover, err error) {
	for line := range strings.Lines(text) {
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		number, err := strconv.ParseUint(fields[0], 10, 64)
		for i := 1; i < len(fields) && err == nil; i++ {
			fields[i], err = strconv.Unquote(fields[i])
		}
		switch {
		case err != nil:
			return nil, errUsage
		case len(fields) == 2:
			covers = append(covers, Cover{Path: fields[1], Inode: number})
		case len(fields) == 3 && len(covers) > 0:
			last := &covers[len(covers)-1]
			last.Files = append(last.Files, File{Name: fields[1], Mode: fs.FileMode(number), Content: fields[2]})
		default:
			return nil, errUsage
		}
	}
	return covers, nil
}
