package archive

import (
	"path"
	"slices"
	"strings"
)

// A Pattern selects paths, each with all that is below it. An element matches itself, and what it matches for
// [path.Match]. The element ** stands for any number of elements.
type Pattern struct {
	text     string
	elements []string
}

// maxPatterns bounds the work for each name.
const maxPatterns = 1000

// ParsePatterns parses path patterns, which must be relative and free of "..". The pattern "." gets no elements, and so
// selects everything.
func ParsePatterns(texts []string) ([]Pattern, error) {
	if len(texts) > maxPatterns {
		return nil, &BadError{texts[maxPatterns], "is one path too many; name a directory, or use a pattern"}
	}
	var all []Pattern
	for _, text := range texts {
		name, err := Clean(text)
		if err != nil {
			return nil, err
		}
		p := Pattern{text: text}
		if name != "." {
			p.elements = strings.Split(name, "/")
		}
		all = append(all, p)
	}
	return all, nil
}

// match reports whether p selects the clean name, and whether it may select something below the name.
//
// Because ** matches any number of elements, match tracks all possible positions in the pattern at once, and advances
// them by one element of the name in each round.
func (p Pattern) match(name string) (selects, mayMatchBelow bool) {
	last := len(p.elements)
	at, next := make([]bool, last+1), make([]bool, last+1) // at[i]: the first i elements match the name so far.
	at[0] = true
	for rest := name; ; {
		// ** may match no element, so the position after it is reached, too.
		for i, e := range p.elements {
			at[i+1] = at[i+1] || at[i] && e == "**"
		}
		// A pattern that is used up matches the name or a directory above it, which selects everything below.
		if at[last] || rest == "" {
			return at[last], slices.Contains(at, true)
		}
		var element string
		element, rest, _ = strings.Cut(rest, "/")
		clear(next)
		for i, e := range p.elements {
			if at[i] && e == "**" {
				next[i] = true
			} else if at[i] {
				matches, _ := path.Match(e, element) // What is no valid pattern matches only itself.
				next[i+1] = matches || e == element
			}
		}
		at, next = next, at
	}
}

// matchAny reports whether any pattern selects the clean name, and whether any may select something below the name, so
// that a walk has to descend.
func matchAny(patterns []Pattern, name string) (selects, mayMatchBelow bool) {
	for _, p := range patterns {
		s, l := p.match(name)
		mayMatchBelow = mayMatchBelow || l
		if s {
			return true, true
		}
	}
	return false, mayMatchBelow
}

// String returns the text of p.
func (p Pattern) String() string { return p.text }

// Selects reports whether p selects the clean name.
func (p Pattern) Selects(name string) bool {
	selects, _ := p.match(name)
	return selects
}

// excludes reports whether any pattern excludes the clean name. A pattern that ends with a slash matches only
// directories, so it excludes a file only through the file's directory.
func excludes(patterns []Pattern, name string, isDir bool) bool {
	return slices.ContainsFunc(patterns, func(p Pattern) bool {
		if isDir || !strings.HasSuffix(p.text, "/") {
			return p.Selects(name)
		}
		// A name without a slash is at the top, and has no directory that could match.
		return strings.Contains(name, "/") && p.Selects(path.Dir(name))
	})
}
