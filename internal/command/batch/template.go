package batch

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// A Template makes a job of each line.
type Template struct {
	Job    remote.Job // Its arguments, variables, paths and group may have placeholders.
	JSON   string     // If not empty, the argument of an endpoint, with placeholders.
	Format Format     // If it has columns, the items must come from [Template.ReadList].
	Escape string     // If not empty, a brace after this mark begins no placeholder, and the mark is dropped.
	Tag    bool       // Each printed line of a job's output begins with the job's columns.

	splitter  *splitter        // Nil without columns.
	names     []string         // The cells of the header.
	respelled map[string]piece // The placeholders that spell one of names in another way.
}

// hintJSON explains placeholders in the JSON of t.
func (t *Template) hintJSON() string {
	if t.Format.hasColumns() {
		return `in --json, "{1}" is a column as text, {1} is a column as JSON, and { } is an empty object`
	}
	return `in --json, "{}" is the line as text, {} is the line as JSON, and { } is an empty object`
}

// Check returns a usage error if t cannot make a job of any line. [Template.ReadList] checks what depends on columns.
func (t *Template) Check() error {
	if strings.ContainsAny(t.Escape, "{}") {
		return cli.Errorf(cli.Usage, hintEscape("{}"), "--escape %.40q has a brace", t.Escape)
	}
	if _, err := t.Format.splitter(); err != nil || t.Format.hasColumns() {
		return err
	}
	err := t.checkJSON(1)
	if warnings, _ := t.checkBraces(nil); err != nil && len(warnings) > 0 {
		return cli.WithHint(err, "{1} and {name} need --colsep, --csv or --header")
	}
	return err
}

// checkJSON returns a usage error if t.JSON cannot make a job of any row with that many cells.
func (t *Template) checkJSON(width int) error {
	if t.JSON == "" {
		return nil
	}
	if _, err := (input{t, slices.Repeat([]string{"1"}, width), 1}).json(t.JSON); err != nil {
		return cli.Errorf(cli.Usage, t.hintJSON(), "--json %.100q: %w", t.JSON, err)
	}
	if !t.hasPlaceholder(t.JSON) {
		return cli.Errorf(cli.Usage, t.hintJSON(), "--json %.100q has no placeholder, so all jobs would be the same", t.JSON)
	}
	return nil
}

// identity returns the texts that decide which jobs t makes of a list.
func (t *Template) identity() []string {
	job := keyOf(&t.Job)
	texts := []string{string(job[:]), t.JSON}
	if t.Format.hasColumns() || t.Escape != "" { // The stored directories of other commands are named without these.
		texts = append(append(texts, t.Escape), t.Format.identity()...)
	}
	return texts
}

// cells returns the columns of item, or its line if the list has none.
func (t *Template) cells(item Item) []string {
	if t.splitter == nil {
		return []string{item.Text}
	}
	cells, _ := t.splitter.split(item.Text) // ReadList has seen it succeed.
	return cells
}

// jobFor returns the job for item, which has that index in its list, or a usage error that names the line.
func (t *Template) jobFor(item Item, index int) (remote.Job, error) {
	job, err := input{t, t.cells(item), index + 1}.job()
	if err == nil {
		return job, nil
	}
	hint := t.hintJSON()
	switch {
	case errors.Is(err, errEmptyCell):
		hint = "fill in the cell, or remove the line"
	case !utf8.ValidString(item.Text):
		hint = "save the list as UTF-8"
	case errors.Is(err, errGroup):
		hint = "make the group of a short part of the line, like {1} or {/}"
	}
	return job, cli.Errorf(cli.Usage, hint, "line %d, %.100q: %w", item.Line, item.Text, err)
}

// job returns the job for in.
func (in input) job() (job remote.Job, err error) {
	job = in.Job
	if job.Group, err = in.group(); err != nil {
		return job, err
	}
	if in.JSON != "" {
		job.JSON, err = in.json(in.JSON)
		return job, err
	}
	job.Program = true
	job.Args = in.words(job.Args, nil)
	job.Dir = in.text(job.Dir)
	job.Into = in.text(job.Into)
	job.Send = in.words(job.Send, nil)
	job.Exclude = in.words(job.Exclude, literal)
	job.Fetch = in.words(job.Fetch, literal)
	job.Env = maps.Clone(job.Env)
	for name, text := range in.Job.Env {
		if job.Env[name] = in.text(text); !utf8.ValidString(job.Env[name]) {
			return job, errors.New("not valid UTF-8, which --env needs")
		}
	}
	if in.appends() {
		job.Args = append(job.Args, in.cells...)
	}
	return job, in.checkPaths()
}

var errGroup = errors.New("--group")

// group returns the group of the job for in, or "" if the template has none.
func (in input) group() (string, error) {
	text := in.text(in.Job.Group)
	if text == "" && in.Job.Group != "" {
		return "", fmt.Errorf("%w leaves --group empty", errEmptyCell)
	}
	if err := runopt.CheckLine("group", text); err != nil {
		return "", fmt.Errorf("%w: %w", errGroup, err)
	}
	return text, nil
}

// appends reports whether the columns become the last arguments, because the program would not get them otherwise.
func (t *Template) appends() bool {
	for _, text := range t.Job.Env {
		if t.hasPlaceholder(text) {
			return false
		}
	}
	return t.JSON == "" && !t.hasPlaceholder(t.Job.Dir) && !slices.ContainsFunc(t.Job.Args, t.hasPlaceholder)
}

var errEmptyCell = errors.New("an empty cell")

// checkPaths returns an error if an empty cell leaves no path, or turns {1}/out into /out.
func (in input) checkPaths() error {
	if !slices.Contains(in.cells, "") {
		return nil
	}
	withText := input{in.Template, slices.Clone(in.cells), in.seq}
	for i, cell := range in.cells {
		if cell == "" {
			withText.cells[i] = "x"
		}
	}
	for _, flag := range []struct {
		name       string
		paths      []string
		mayBeEmpty bool
	}{
		{"--send", in.Job.Send, false},
		{"--exclude", in.Job.Exclude, false},
		{"--fetch", in.Job.Fetch, false},
		{"--dir", []string{in.Job.Dir}, true},
		{"--into", []string{in.Job.Into}, true},
	} {
		meant := withText.words(flag.paths, nil)
		for i, path := range in.words(flag.paths, nil) {
			becomesEmpty := path == "" && meant[i] != ""
			becomesAbsolute := strings.HasPrefix(path, "/") && !strings.HasPrefix(meant[i], "/")
			if becomesAbsolute || becomesEmpty && !flag.mayBeEmpty {
				return fmt.Errorf("%w gives %s the path %.100q", errEmptyCell, flag.name, path)
			}
		}
	}
	return nil
}

// wildcards escapes the characters that have a meaning in a pattern.
var wildcards = strings.NewReplacer("*", "[*]", "?", "[?]", "[", "[[]", `\`, `\\`)

// literal returns the pattern that matches only path.
func literal(path string) string { return wildcards.Replace(filepath.ToSlash(path)) }

// A key identifies a job by all that it is told to do.
type key [16]byte

// keyOf returns the key of job.
func keyOf(job *remote.Job) key {
	return hash([]string{job.Actor, job.Endpoint, string(job.JSON), job.Dir, job.Into}, job.Args, variables(job.Env), job.Send, job.Exclude, job.Fetch)
}

// hash returns a key that differs for lists that differ in any way.
func hash(lists ...[]string) key {
	data := make([]byte, 0, 512)
	for _, list := range lists {
		data = binary.AppendUvarint(data, uint64(len(list)))
		for _, text := range list {
			data = append(binary.AppendUvarint(data, uint64(len(text))), text...)
		}
	}
	sum := sha256.Sum256(data)
	return key(sum[:len(key{})])
}

// variables returns env as a sorted list of NAME=VALUE.
func variables(env map[string]string) (list []string) {
	for _, name := range slices.Sorted(maps.Keys(env)) {
		list = append(list, name+"="+env[name])
	}
	return list
}

// describe returns the arguments of node exec that would run job by itself, quoted for a shell. It shows the value
// of a variable only if the line is a part of it, because others may be secrets.
func (t *Template) describe(job *remote.Job) string {
	words := []string{job.Actor}
	if job.Endpoint != "" {
		words[0] += "/" + job.Endpoint
	}
	add := func(flag string, values ...string) {
		for _, text := range values {
			if text != "" {
				words = append(words, flag, text)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(job.Env)) {
		if job.Env[name] != t.Job.Env[name] {
			name += "=" + job.Env[name]
		}
		add("--env", name)
	}
	add("--dir", job.Dir)
	add("--send", job.Send...)
	add("--exclude", job.Exclude...)
	add("--fetch", job.Fetch...)
	add("--into", job.Into)
	if job.Priority != 0 {
		add("--priority", strconv.Itoa(job.Priority))
	}
	add("--group", job.Group)
	if job.Replace {
		words = append(words, "--replace")
	}
	if job.JSON != nil {
		return cli.Quote(append(words, "--json", string(job.JSON))...)
	}
	return cli.Quote(append(append(words, "--"), job.Args...)...)
}
