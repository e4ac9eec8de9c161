package manual

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// A step is one thing that a page does.
type step struct {
	line    int
	kind    string // "command", "file", or the first words of a comment
	machine string
	text    string   // the command, the name of the file, or the rest of the comment
	lines   []string // the output that the page shows, or the content of the file
	repeats bool
}

var (
	comment  = regexp.MustCompile(`^<!-- (needs|run|eventually|printed by|Ctrl-C in|not run):? (?:(.+) )?-->$`)
	prompt   = regexp.MustCompile(`^([abc]?)\$ (.*)`)
	fileName = regexp.MustCompile("`([\\w./-]+)`:$")
)

// parse returns the steps of a page.
func parse(page string) (steps []step, err error) {
	var paragraph []string // the last one
	var before step        // the comment about the next block
	lines := strings.Split(page, "\n")
	for i := 0; i < len(lines); i++ {
		language, isBlock := strings.CutPrefix(lines[i], "```")
		switch m := comment.FindStringSubmatch(lines[i]); {
		case isBlock:
			start := i + 1
			for i++; i < len(lines) && lines[i] != "```"; {
				i++
			}
			more, err := parseBlock(language, lines[start:i], start, paragraph, before)
			if err != nil {
				return nil, fmt.Errorf("line %d: %w", start, err)
			}
			steps = append(steps, more...)
			paragraph = nil
			before = step{}
		case strings.HasPrefix(strings.TrimSpace(lines[i]), "```"):
			return nil, fmt.Errorf("line %d: an indented block would not run", i+1)
		case m != nil && (m[1] == "eventually" || m[1] == "printed by" || m[1] == "not run"):
			before = step{line: i + 1, kind: m[1], text: m[2]}
		case m != nil:
			steps = append(steps, step{line: i + 1, kind: m[1], machine: "a", text: m[2]})
		case strings.HasPrefix(lines[i], "<!--"):
			return nil, fmt.Errorf("line %d: doc.go does not know this comment", i+1)
		case lines[i] == "":
		case i > 0 && lines[i-1] == "":
			paragraph = []string{lines[i]}
		default:
			paragraph = append(paragraph, lines[i])
		}
	}
	return steps, nil
}

// parseBlock returns the steps of a block whose fence is in the line start.
func parseBlock(language string, lines []string, start int, paragraph []string, before step) ([]step, error) {
	switch {
	case before.kind == "not run" || before.kind == "printed by":
		before.lines = lines
		return []step{before}, nil
	case language == "text":
		return nil, nil
	case language == "console":
		return parseCommands(lines, start, before.kind == "eventually")
	}
	name := fileName.FindStringSubmatch(strings.Join(paragraph, " "))
	if name == nil {
		return nil, fmt.Errorf("no file is named before this block of %q, so it would not run", language)
	}
	return []step{{line: start, kind: "file", text: name[1], lines: lines}}, nil
}

func parseCommands(lines []string, start int, repeats bool) (steps []step, err error) {
	for i, line := range lines {
		last := len(steps) - 1
		switch m := prompt.FindStringSubmatch(line); {
		case last >= 0 && strings.HasSuffix(steps[last].text, `\`):
			steps[last].text += "\n" + line
		case m != nil:
			steps = append(steps, step{line: start + 1 + i, kind: "command", machine: (m[1] + "a")[:1], text: m[2], repeats: repeats})
		case last < 0:
			return nil, fmt.Errorf("%q is no command", line)
		default:
			steps[last].lines = append(steps[last].lines, line)
		}
	}
	return steps, nil
}

var placeholder = regexp.MustCompile(`<([a-z][a-z0-9-]*)>`)

// match reports whether output is what a page shows, and adds the words that its placeholders stand for to words.
// With isPart, output may have other lines before, between and after.
func match(shown []string, output string, isPart bool, words map[string]string) bool {
	const anyLines = `(?:.*\n)*?`
	var pattern strings.Builder
	var names []string
	for _, line := range shown {
		line = strings.Join(strings.Fields(line), " ")
		if isPart || line == "…" {
			pattern.WriteString(anyLines)
		}
		if line == "…" || line == "" {
			continue
		}
		for _, m := range placeholder.FindAllStringSubmatch(line, -1) {
			names = append(names, m[1])
		}
		line = placeholder.ReplaceAllLiteralString(regexp.QuoteMeta(line), `(\S+)`)
		pattern.WriteString(strings.ReplaceAll(line, "…", ".*?") + `\n`)
	}
	if isPart {
		pattern.WriteString(anyLines)
	}
	var got strings.Builder
	for line := range strings.Lines(output) {
		if line = strings.Join(strings.Fields(line), " "); line != "" {
			got.WriteString(line + "\n")
		}
	}
	m := regexp.MustCompile(`^` + pattern.String() + `$`).FindStringSubmatch(got.String())
	if m == nil {
		return false
	}
	for i, name := range names {
		words[name] = m[i+1]
	}
	return true
}

func TestMatch(t *testing.T) {
	t.Parallel()
	const output = "ID    STATE\n\n1f3a  ok\ntook 3 ms"
	for _, tt := range []struct {
		shown        string
		isPart, want bool
	}{
		{"ID STATE\n<id> ok\ntook … ms", false, true},
		{"…\n<id> ok\n…", false, true},
		{"<id> ok", true, true},
		{"<id> ok", false, false},
		{"ID STATE\n<id> error\n…", false, false},
		{"took … ms\n<id> ok", true, false},
		{"ID …\n<id> o.\n…", false, false},
	} {
		words := map[string]string{}
		if got := match(strings.Split(tt.shown, "\n"), output, tt.isPart, words); got != tt.want || got && words["id"] != "1f3a" {
			t.Errorf("match(%q, part %t) = %t, with the words %v", tt.shown, tt.isPart, got, words)
		}
	}
}

func TestParse_refusesWhatWouldNotRun(t *testing.T) {
	t.Parallel()
	for _, page := range []string{"Like so:\n\n```python\n1\n```", "```console\ntandem ps\n```", "<!-- sometime -->", "- a\n\n  ```console\n  $ ls\n  ```"} {
		if _, err := parse(page); err == nil {
			t.Errorf("%q is accepted", page)
		}
	}
}
