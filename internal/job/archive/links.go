package archive

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// This file decides what [Writer.AddMatches] writes for a symbolic link. A link is of no use without its target, so it
// stays a link only if the reader has that target. Otherwise the target's content takes its name.

// A selection is what the walks of one call of AddMatches share.
type selection struct {
	root     *os.Root
	top      fs.FileInfo // Of root, for isForeign.
	patterns []Pattern
	unpacked Unpacked // What the reader has sent.
}

// A copied is a directory that is written under the name of a link to it.
type copied struct{ real, name string }

// maxLinks is how many links Linux follows in one path.
const maxLinks = 40

// resolve follows the link with that name. It returns where the link ends, and the other links on the way. ok is false
// if the link leads nowhere, or out of the root.
func (s *selection) resolve(link string) (end string, hops []string, ok bool) {
	// end is the path resolved so far, and rest holds the elements still to visit.
	end, rest := path.Dir(link), []string{path.Base(link)}
	for len(rest) > 0 {
		next := path.Join(end, rest[0])
		rest = rest[1:]
		info, err := s.root.Lstat(next)
		// The root rejects paths that leave it, and maxLinks stops loops.
		if err != nil || len(hops) > maxLinks {
			return "", nil, false
		}
		if info.Mode()&fs.ModeSymlink == 0 {
			end = next
			continue
		}
		target, err := s.root.Readlink(next)
		// An absolute target restarts the walk at the root.
		if filepath.IsAbs(target) {
			end = "."
			target, err = s.relative(target)
		}
		if err != nil {
			return "", nil, false
		}
		hops, rest = append(hops, next), append(strings.Split(filepath.ToSlash(target), "/"), rest...)
	}
	// The first hop is link itself.
	return end, hops[min(1, len(hops)):], true
}

// relative converts the absolute target of a link, as from ln -s "$PWD/x", to a path from the root. The root's own name
// may contain symbolic links, so a target that is not below that name is compared with the resolved name.
func (s *selection) relative(target string) (string, error) {
	if name, err := filepath.Rel(s.root.Name(), target); err == nil && filepath.IsLocal(name) {
		return name, nil
	}
	top, err := filepath.EvalSymlinks(s.root.Name())
	if err != nil {
		return "", err
	}
	return filepath.Rel(top, target)
}

// follow decides how the symbolic link name goes into the archive, so that it does not dangle for the reader, the
// client that unpacks it. That client sent the job's input files (w.unpacked), and so has those that are unchanged. It
// returns either the target to write, or content: the path whose content replaces the link. isNamed says that a pattern
// selects the link itself, not a directory above it.
//
// The link is replaced if the reader neither receives its final target nor sent that target unchanged. A link into a
// directory that is being copied points into the copy. If the original target would not work for the reader, for
// example because it passes through links that the reader lacks, the link points directly at its final target.
func (w walk) follow(name, target string, isNamed bool) (_, content string) {
	// link is the path on disk. It differs from name inside a directory that is copied in place of another link.
	link := name
	if n := len(w.copies); n > 0 {
		link = w.copies[n-1].real + strings.TrimPrefix(name, w.copies[n-1].name)
	}
	// A link that the reader itself sent, and did not ask for by name, goes back as it is.
	if link == name && !isNamed && w.unpacked.isUnchanged(w.root, link) {
		return target, ""
	}
	// end is the final target, and hops are the links on the way. A link that dangles or leaves the root is not
	// changed.
	end, hops, ok := w.resolve(link)
	if !ok {
		return target, ""
	}
	lacks := func(name string) bool {
		selects, _ := matchAny(w.patterns, name)
		return !selects && !w.unpacked.isUnchanged(w.root, name)
	}
	selects, _ := matchAny(w.patterns, end)
	// A selected target is in the archive anyway, and a copy of a directory above the link would contain itself.
	mayCopy := !selects && !isBelow(link, end)
	if i := slices.IndexFunc(w.copies, func(c copied) bool { return isBelow(end, c.real) }); i >= 0 {
		end = w.copies[i].name + strings.TrimPrefix(end, w.copies[i].real)
	} else if mayCopy {
		// A link that was asked for by name is also replaced if anything below its target changed.
		if lacks(end) || isNamed && !w.unpacked.isTreeUnchanged(w.root, end) {
			return "", end
		}
	}
	if link == name && staysInside(name, target) && !slices.ContainsFunc(hops, lacks) {
		return target, ""
	}
	direct, _ := filepath.Rel(path.Dir(name), end) // It cannot fail, because both are relative and clean.
	return filepath.ToSlash(direct), ""
}

// isBelow reports whether the clean name is dir, or below it.
func isBelow(name, dir string) bool { return dir == "." || strings.HasPrefix(name+"/", dir+"/") }

// addCopy archives the file or directory at the path content in place of the link name.
func (w walk) addCopy(content, name string) error {
	info, err := w.root.Lstat(content)
	if err != nil {
		return Named(name, err)
	}
	// Record where the copy comes from, so that links inside it can be resolved on disk and redirected into the copy. w
	// is a value and the slice is clipped, so only this subtree sees it.
	w.copies = append(slices.Clip(w.copies), copied{content, name})
	return w.add(w.root, content, name, info)
}
