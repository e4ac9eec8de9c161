package transfer

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/archive"
)

// Paths are the flags that say which files a job has, as the user gave them.
type Paths struct {
	Send    []string // Local files and directories.
	Exclude []string // Patterns for what Send leaves out.
	Fetch   []string
	Into    string // The local directory for Fetch; if empty, the current one.
	Dir     string // Where the program starts.
	// Filled has those of Send that come from a line of a batch. A script may have them, too, by the same placeholder.
	Filled []string
}

// A Plan says where the files of a job are at both ends.
type Plan struct {
	Fetch []string // The patterns for the pool.
	Dir   string   // The program's directory for the pool.

	uploads           []upload
	exclude, patterns []archive.Pattern
	named             []string // The paths of patterns without wildcards.
	into              string
	wantsCopy         bool // The user has named another directory than the current one.
	renames           []rename
}

// An upload is a local path, and its name in the job's directory.
type upload struct{ path, name string }

// uploadOf returns the upload of a path. A path below the working directory keeps its name. Any other one keeps its
// last element, and if that is a dot, the directory's content is sent.
func uploadOf(local string) upload {
	name := filepath.Clean(local)
	if !filepath.IsLocal(name) {
		name = filepath.Base(name)
	}
	if filepath.Base(local) == "." || name == ".." || name == string(filepath.Separator) {
		name = "."
	}
	return upload{local, filepath.ToSlash(name)}
}

// NewPlan checks the paths without looking at any file. Its errors are for the user.
func NewPlan(given Paths) (_ *Plan, err error) {
	p := &Plan{into: given.Into, wantsCopy: filepath.Clean(given.Into) != "."}
	if err := p.parseSend(given.Send, given.Filled); err != nil {
		return nil, err
	}
	if p.Dir = filepath.ToSlash(given.Dir); p.Dir != "" && !filepath.IsLocal(p.Dir) {
		p.Dir = rewrite(p.Dir, p.renames, "")
	}
	if _, err = archive.Clean(cmp.Or(p.Dir, ".")); err != nil {
		return nil, cli.Errorf(cli.Usage, "give a directory among the files that you send, or below that of the pool", "--dir %w", err)
	}
	if err := p.parseFetch(given.Fetch); err != nil {
		return nil, err
	}
	exclude := make([]string, len(given.Exclude))
	for i, text := range given.Exclude { // As in .gitignore, only a slash before the end ties a pattern to the top.
		text = filepath.ToSlash(text)
		exclude[i] = strings.TrimPrefix(text, "/")
		if text != "" && !strings.Contains(strings.TrimSuffix(text, "/"), "/") {
			exclude[i] = "**/" + text
		}
	}
	if p.exclude, err = archive.ParsePatterns(exclude); err != nil {
		return nil, cli.Errorf(cli.Usage, "give a name like .git, or a pattern like '*.o'", "--exclude %w", err)
	}
	return p, nil
}

func (p *Plan) parseSend(paths, filled []string) error {
	taken := make(map[string]string, len(paths))
	for _, local := range paths {
		u := uploadOf(local)
		if local == "" {
			return cli.Errorf(cli.Usage, "give a file or a directory; . is the current one", "--send: empty")
		} else if other, ok := taken[u.name]; ok && u.name != "." && filepath.Clean(other) != filepath.Clean(local) {
			return cli.Errorf(cli.Usage, "send them from a directory above both", "--send: %q and %q would both arrive as %q", other, local, u.name)
		}
		p.uploads, taken[u.name] = append(p.uploads, u), local
		for _, from := range u.spellings() {
			p.renames = append(p.renames, rename{from: from, to: u.name, mayGoBelow: true, inText: slices.Contains(filled, local)})
		}
	}
	return nil
}

// parseFetch also takes a local path beside one that is sent from outside. Its result goes there, unless into is set.
func (p *Plan) parseFetch(patterns []string) (err error) {
	hasInto := p.into != ""
	for i, pattern := range patterns {
		pattern, localDir := filepath.ToSlash(pattern), ""
		if !filepath.IsLocal(pattern) {
			pattern, localDir = p.beside(pattern)
		}
		if !hasInto && i == 0 {
			p.into = localDir
		}
		if !hasInto && localDir != p.into {
			return cli.Errorf(cli.Usage, "choose one directory for all results with --into", "--fetch: %q and %q would arrive below different directories", patterns[0], patterns[i])
		}
		if name, isWhole := stemOf(pattern); isWhole && path.Clean(name) != "." {
			p.named = append(p.named, path.Clean(name))
		}
		p.Fetch = append(p.Fetch, pattern)
	}
	p.into = cmp.Or(p.into, ".")
	if p.patterns, err = archive.ParsePatterns(p.Fetch); err != nil {
		return cli.Errorf(cli.Usage, "give a path in the job's directory, or beside a path that you send; --into chooses the local directory", "--fetch %w", err)
	}
	return nil
}

// Check returns an error for the user if the local files cannot work. mayArrive reports whether a path to send that is
// missing may be there when the job begins.
func (p *Plan) Check(mayArrive func(local string) bool) error {
	if info, err := os.Stat(p.into); err == nil && !info.IsDir() {
		return errInto(fmt.Errorf("%s is not a directory", cli.Quote(p.into)))
	}
	for _, u := range p.uploads {
		info, err := os.Stat(u.path)
		if err != nil && mayArrive(u.path) {
			continue
		}
		if err == nil && !info.IsDir() && !info.Mode().IsRegular() {
			err = errNoFile
		}
		if err != nil {
			return u.explain(err)
		}
	}
	return nil
}

func errInto(err error) error {
	return cli.Errorf(cli.Usage, "give a directory for the fetched files", "--into: %w", err)
}

var errNoFile = errors.New("neither a regular file nor a directory")

// explain returns the error for the user when u cannot be read.
func (u upload) explain(err error) error {
	return cli.Errorf(cli.Usage, "give files and directories that you can read; --exclude leaves some out", "--send %s: %w", cli.Quote(u.path), err)
}

// selects reports whether the job fetches name.
func (p *Plan) selects(name string) bool {
	for _, pattern := range p.patterns {
		if pattern.Selects(name) {
			return true
		}
	}
	return false
}

// Fetches reports whether the job may fetch something to that local path.
func (p *Plan) Fetches(local string) bool {
	name, err := filepath.Rel(p.into, local)
	return err == nil && filepath.IsLocal(name) && p.selects(filepath.ToSlash(name))
}

// wantsCopyOf reports whether the user wants name even if the job has not touched it.
func (p *Plan) wantsCopyOf(name string) bool {
	return p.wantsCopy || slices.ContainsFunc(p.named, func(named string) bool { return strings.HasPrefix(name+"/", named+"/") })
}

// selectsDirOf reports whether the job fetches the whole directory that has name.
func (p *Plan) selectsDirOf(name string) bool {
	dir, _ := path.Split(name)
	return p.selects(strings.TrimSuffix(dir, "/"))
}
