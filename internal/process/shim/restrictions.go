package shim

import (
	"os"
	"path"
	"strconv"
	"strings"
)

// Restrictions take rights away from a program. Even with the zero value, the kernel kills the
// program first when memory runs out, and the program does not inherit the right to change its user.
//
// The host creates the directory and the control groups. The shim removes them when the tree is gone.
type Restrictions struct {
	User   *User  // If nil, the program runs as the user of the shim.
	Tmp    string // The program's temporary directory, or "".
	Limits Limits
}

// A User has the IDs under which a program runs.
type User struct {
	UID, GID uint32
	Groups   []uint32 // Supplementary groups. The program has no others.
	Private  bool     // Other users cannot read the files that the program creates.
}

// A Resource is what a Limit applies to.
type Resource uint32

// The resources. The zero Resource is none.
const (
	Memory    Resource = iota + 1 // Bytes.
	Processes                     // Processes and threads.
)

// A Limit bounds a resource for a whole tree.
type Limit struct {
	Resource Resource
	Max      int64
	Group    string // The directory of the control group that enforces it.
	IsV1     bool   // Whether Group has version 1. Otherwise Group is the Leaf of the Job.
}

// Limits has at most one Limit for each Resource.
type Limits []Limit

// restricted is the argument with which the options of Restrictions begin.
const restricted = "--restricted"

// options returns r as command-line arguments.
func (r *Restrictions) options() []string {
	if r == nil {
		return nil
	}
	all := []string{restricted}
	if u := r.User; u != nil {
		fields := []string{strconv.FormatBool(u.Private)}
		for _, id := range append([]uint32{u.UID, u.GID}, u.Groups...) {
			fields = append(fields, strconv.FormatUint(uint64(id), 10))
		}
		all = append(all, "--user="+strings.Join(fields, ","))
	}
	if r.Tmp != "" {
		all = append(all, "--tmp="+r.Tmp)
	}
	for _, l := range r.Limits {
		fields := []string{strconv.Itoa(int(l.Resource)), strconv.FormatInt(l.Max, 10), strconv.FormatBool(l.IsV1), l.Group}
		all = append(all, "--limit="+strings.Join(fields, ","))
	}
	return all
}

// parseRestrictions reads the options at the start of args, and returns the other arguments.
func parseRestrictions(args []string) (r *Restrictions, rest []string, ok bool) {
	if len(args) == 0 || args[0] != restricted {
		return nil, args, true
	}
	r = new(Restrictions)
	for rest = args[1:]; len(rest) > 0 && strings.HasPrefix(rest[0], "--"); rest = rest[1:] {
		switch name, value, _ := strings.Cut(rest[0], "="); name {
		case "--user":
			r.User, ok = parseUser(value)
		case "--tmp":
			r.Tmp, ok = value, path.IsAbs(value)
		case "--limit":
			var l Limit
			l, ok = parseLimit(value)
			r.Limits = append(r.Limits, l)
		default:
			ok = false
		}
		if !ok {
			return nil, nil, false
		}
	}
	return r, rest, true
}

func parseUser(text string) (_ *User, ok bool) {
	fields := strings.Split(text, ",")
	private, err := strconv.ParseBool(fields[0])
	if err != nil || len(fields) < 3 {
		return nil, false
	}
	var ids []uint32
	for _, field := range fields[1:] {
		id, err := strconv.ParseUint(field, 10, 32)
		if err != nil || id == 1<<32-1 { // To the kernel, the last id means "no change".
			return nil, false
		}
		ids = append(ids, uint32(id))
	}
	return &User{UID: ids[0], GID: ids[1], Groups: append([]uint32(nil), ids[2:]...), Private: private}, true
}

func parseLimit(text string) (_ Limit, ok bool) {
	fields := strings.SplitN(text, ",", 4)
	if len(fields) < 4 {
		return Limit{}, false
	}
	resource, err1 := strconv.ParseUint(fields[0], 10, 32)
	most, err2 := strconv.ParseInt(fields[1], 10, 64)
	isV1, err3 := strconv.ParseBool(fields[2])
	l := Limit{Resource: Resource(resource), Max: most, Group: fields[3], IsV1: isV1}
	if err1 != nil || err2 != nil || err3 != nil {
		return l, false
	}
	isKnownResource := l.Resource == Memory || l.Resource == Processes
	return l, isKnownResource && most > 0 && path.IsAbs(l.Group)
}

// RemoveAll removes file and all it contains, including directories whose owner has made them read-only.
func RemoveAll(file string) error {
	if os.RemoveAll(file) == nil {
		return nil
	}
	makeWritable(file)
	return os.RemoveAll(file)
}

// makeWritable makes file and all below it writable, as far as they are directories. It follows no link. It ignores
// errors, because they make the removal fail too.
func makeWritable(file string) {
	if info, err := os.Lstat(file); err != nil || !info.IsDir() {
		return
	}
	_ = os.Chmod(file, 0o700)
	entries, _ := os.ReadDir(file)
	for _, entry := range entries {
		makeWritable(path.Join(file, entry.Name()))
	}
}
