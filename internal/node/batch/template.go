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

	"github.com/tandem-actors/tandem/internal/cli"
	"github.com/tandem-actors/tandem/internal/node/remote"
	"github.com/tandem-actors/tandem/internal/value"
)

// placeholders are those of GNU parallel. None is the beginning of another.
var placeholders = []string{"{}", "{.}", "{/}", "{//}", "{/.}", "{#}"}

// placeholderAt returns the placeholder with which text begins, or "".
func placeholderAt(text string) string {
	if strings.HasPrefix(text, "{") {
		for _, p := range placeholders {
			if strings.HasPrefix(text, p) {
				return p
			}
		}
	}
	return ""
}

func hasPlaceholder(text string) bool {
	return slices.ContainsFunc(placeholders, func(p string) bool { return strings.Contains(text, p) })
}

// An input is what placeholders stand for in one job.
type input struct {
	line string
	seq  int // The number of the job in the list, from 1.
}

// get returns the text for a placeholder.
func (in input) get(placeholder string) string {
	switch placeholder {
	case "{.}":
		return withoutExtension(in.line)
	case "{/}":
		return baseName(in.line)
	case "{//}":
		return dirName(in.line)
	case "{/.}":
		return withoutExtension(baseName(in.line))
	case "{#}":
		return strconv.Itoa(in.seq)
	}
	return in.line
}

func baseName(path string) string { return path[strings.LastIndexByte(path, '/')+1:] }

func withoutExtension(path string) string {
	if i := strings.LastIndexAny(path, "./"); i >= 0 && path[i] == '.' {
		return path[:i]
	}
	return path
}

// dirName is dirname(1). Unlike [path.Dir], it keeps "./" and "..".
func dirName(path string) string {
	trimmed := strings.TrimRight(path, "/")
	switch dir := strings.TrimRight(strings.TrimSuffix(trimmed, baseName(trimmed)), "/"); {
	case dir != "":
		return dir
	case strings.HasPrefix(path, "/"):
		return "/"
	}
	return "."
}

// fill replaces the placeholders of text. If quote is not nil, each replacement passes through it.
func (in input) fill(text string, quote func(string) string) string {
	if !strings.Contains(text, "{") {
		return text
	}
	var b strings.Builder
	for text != "" {
		p := placeholderAt(text)
		switch {
		case p == "":
			b.WriteByte(text[0])
		case quote == nil:
			b.WriteString(in.get(p))
		default:
			b.WriteString(quote(in.get(p)))
		}
		text = text[max(1, len(p)):]
	}
	return b.String()
}

func (in input) fillAll(texts []string, quote func(string) string) []string {
	filled := slices.Clone(texts)
	for i, text := range filled {
		filled[i] = in.fill(text, quote)
	}
	return filled
}

// fillJSON replaces the placeholders of a JSON text. Within a string, a replacement is text. Elsewhere it must be a
// JSON value itself, so that a line can never change the structure around it.
func (in input) fillJSON(text string) (value.JSON, error) {
	var filled []byte
	for inString := false; text != ""; {
		p := placeholderAt(text)
		switch {
		case p == "" && text[0] == '\\' && len(text) > 1:
			filled, text = append(filled, text[:2]...), text[2:]
			continue
		case p == "":
			inString = inString != (text[0] == '"')
			filled = append(filled, text[0])
		case !utf8.ValidString(in.get(p)):
			return nil, errors.New("not valid UTF-8, which JSON needs")
		case inString:
			quoted := value.Text(in.get(p))
			filled = append(filled, quoted[1:len(quoted)-1]...)
		default:
			v, err := value.ParseJSON([]byte(in.get(p)))
			if err != nil {
				return nil, fmt.Errorf("%s is outside of quotes, so it must be JSON: %w", p, err)
			}
			filled = append(filled, v...)
		}
		text = text[max(1, len(p)):]
	}
	return value.ParseJSON(filled)
}

// A Template makes a job of each line.
type Template struct {
	Job  remote.Job // Its arguments, variables and paths may have placeholders.
	JSON string     // If not empty, the argument of an endpoint, with placeholders.
	Tag  bool       // Each printed line of a job's output begins with the job's line.
}

// identity returns the texts that decide which jobs t makes of a list.
func (t *Template) identity() []string {
	job := keyOf(&t.Job)
	return []string{string(job[:]), t.JSON}
}

// jobFor returns the job for item, which has that index in its list, or a usage error that names the line.
func (t *Template) jobFor(item Item, index int) (remote.Job, error) {
	job, err := t.fill(input{item.Text, index + 1})
	if err != nil {
		hint := "save the list as UTF-8"
		if utf8.ValidString(item.Text) {
			hint = hintJSON
		}
		return job, cli.Errorf(cli.Usage, hint, "line %d, %.100q: %w", item.Line, item.Text, err)
	}
	return job, nil
}

// hintJSON explains placeholders in JSON.
const hintJSON = `in --json, "{}" is the line as text, {} is the line as JSON, and { } is an empty object`

// Check returns a usage error if t cannot make a job of any line.
func (t *Template) Check() error {
	if t.JSON == "" {
		return nil
	}
	if _, err := (input{"1", 1}).fillJSON(t.JSON); err != nil {
		return cli.Errorf(cli.Usage, hintJSON, "--json %.100q: %w", t.JSON, err)
	}
	if !hasPlaceholder(t.JSON) {
		return cli.Errorf(cli.Usage, hintJSON, "--json %.100q has no placeholder, so all jobs would be the same", t.JSON)
	}
	return nil
}

// fill returns the job for in.
func (t *Template) fill(in input) (job remote.Job, err error) {
	job = t.Job
	if t.JSON != "" {
		job.JSON, err = in.fillJSON(t.JSON)
		return job, err
	}
	job.Program, job.Args, job.Dir, job.Into = true, in.fillAll(job.Args, nil), in.fill(job.Dir, nil), in.fill(job.Into, nil)
	job.Send, job.Exclude, job.Fetch = in.fillAll(job.Send, nil), in.fillAll(job.Exclude, literal), in.fillAll(job.Fetch, literal)
	hasLine := hasPlaceholder(t.Job.Dir) || slices.ContainsFunc(t.Job.Args, hasPlaceholder)
	job.Env = maps.Clone(job.Env)
	for name, text := range t.Job.Env {
		hasLine = hasLine || hasPlaceholder(text)
		if job.Env[name] = in.fill(text, nil); !utf8.ValidString(job.Env[name]) {
			return job, errors.New("not valid UTF-8, which --env needs")
		}
	}
	if !hasLine {
		job.Args = append(job.Args, in.line)
	}
	return job, nil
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
	if job.JSON != nil {
		return cli.Quote(append(words, "--json", string(job.JSON))...)
	}
	return cli.Quote(append(append(words, "--"), job.Args...)...)
}
