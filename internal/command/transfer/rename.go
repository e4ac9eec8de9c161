package transfer

import (
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/lazy"
)

// This file translates local paths in arguments. A path outside the working directory arrives under another name, and
// the node may not have the original.

// A rename is a local path, and its name in the job's directory.
type rename struct {
	from, to   string
	mayGoBelow bool // It also applies to the paths below from.
	isStem     bool // It applies to all paths that begin with from.
	inText     bool // It also applies within a longer text, such as a script.
}

// spellings returns the ways in which an argument may name u. There are none if u keeps its name.
func (u upload) spellings() []string {
	clean := filepath.Clean(u.path)
	if filepath.IsLocal(clean) || clean == string(filepath.Separator) {
		return nil
	}
	typed := strings.TrimRight(strings.TrimSuffix(filepath.ToSlash(u.path), "/."), "/")
	return slices.Compact([]string{u.path[:len(typed)], clean})
}

// beside returns a pattern for local paths as one for the job's directory, and the local directory that stands for the
// job's. If nothing is sent from there, it returns the pattern as it is.
func (p *Plan) beside(pattern string) (_, localDir string) {
	stem, isWhole := stemOf(pattern)
	for _, u := range p.uploads {
		for _, from := range u.spellings() {
			dir := filepath.ToSlash(from) + "/"
			if u.name != "." {
				dir, _ = path.Split(dir[:len(dir)-1])
			}
			if strings.HasPrefix(stem, dir) && len(dir) > len(localDir) {
				localDir = dir
			}
		}
	}
	if localDir == "" {
		return pattern, ""
	}
	inText := slices.ContainsFunc(p.renames, func(r rename) bool { return r.inText })
	p.renames = append(p.renames, rename{from: path.Clean(localDir), to: "."})
	if stem != localDir {
		p.renames = append(p.renames, rename{from: stem, to: stem[len(localDir):], mayGoBelow: true, isStem: !isWhole, inText: inText})
	}
	slashes := strings.Count(localDir, "/")
	return strings.SplitN(pattern, "/", slashes+1)[slashes], localDir
}

// stemOf returns the text with which each path begins that a pattern matches, and whether that is the whole path.
func stemOf(pattern string) (stem string, isWhole bool) {
	var text []byte
	for i := 0; i < len(pattern); i++ {
		rest := pattern[i:]
		isClassOfOne := len(rest) > 2 && rest[0] == '[' && rest[2] == ']'
		switch {
		case isClassOfOne && strings.Contains("*?[", rest[1:2]): // An escaped wildcard, such as [*].
			text, i = append(text, rest[1]), i+2
		case len(rest) > 1 && rest[0] == '\\':
			text, i = append(text, rest[1]), i+1
		case strings.Contains("*?[", rest[:1]):
			return string(text), false
		default:
			text = append(text, rest[0])
		}
	}
	return string(text), true
}

// Rewrite returns an argument or a variable of the program in which the local paths of the job's files are replaced by
// those that the program finds.
func (p *Plan) Rewrite(text string) string {
	up := ""
	if dir := path.Clean(p.Dir); dir != "." {
		up = strings.Repeat("../", strings.Count(dir, "/")+1)
	}
	return rewrite(text, p.renames, up)
}

// option matches what may stand before a path that is all the rest of an argument, as in --in=PATH or -IPATH.
var option = lazy.Regexp(`^(-\w|[\w.-]+=|@)?$`)

// A path within a longer text stands between these.
const (
	beforePath = " \t\n\"'=,;(<>@"
	afterPath  = " \t\n\"',;)<>|&:"
)

// rewrite applies the longest rename at each position of text. up leads to the job's directory.
func rewrite(text string, renames []rename, up string) string {
	if len(renames) == 0 {
		return text
	}
	var b strings.Builder
	for i := 0; i < len(text); {
		var best rename
		for _, r := range renames {
			if len(r.from) > len(best.from) && r.appliesAt(text, i) {
				best = r
			}
		}
		if best.from == "" {
			b.WriteByte(text[i])
			i++
			continue
		}
		to := up + best.to
		if to[0] == '-' { // It must not look like a flag.
			to = "./" + to
		}
		b.WriteString(to)
		i += len(best.from)
	}
	return b.String()
}

// appliesAt reports whether a path to which r applies begins at the index i of text.
func (r rename) appliesAt(text string, i int) bool {
	rest, ok := strings.CutPrefix(text[i:], r.from)
	if !ok {
		return false
	}
	beginsPath := option().MatchString(text[:i]) || r.inText && strings.Contains(beforePath, text[i-1:i])
	if !beginsPath {
		return false
	}
	if below, ok := strings.CutPrefix(rest, "/"); ok && !r.isStem {
		return r.mayGoBelow && !strings.HasPrefix(below, "../") || below == ""
	}
	endsPath := rest == "" || r.inText && strings.Contains(afterPath, rest[:1])
	return endsPath || r.isStem
}
