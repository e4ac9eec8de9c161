package settings

import (
	"fmt"
	"math"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/base/duration"
	"github.com/tandem-actors/tandem/internal/base/lazy"
	"github.com/tandem-actors/tandem/internal/command/cli"
)

// A formatError says what is wrong with a value, and how to write it.
type formatError struct{ what, hint string }

func (m *formatError) Error() string { return m.what }

// normalize converts text, which users may write in several ways, to the form that a flag takes. kind is the flag's
// type: bool, int, duration or stringSlice. For other types, it only trims spaces.
func normalize(text, kind string) (string, error) {
	text = strings.TrimSpace(text)
	// Editors and web pages replace quotes by typographic ones, which would silently become part of the value.
	if strings.IndexAny(text, "“”„‟‘’‚‛«»") == 0 {
		return "", &formatError{fmt.Sprintf("%s begins with a typographic quote", text), `type " or '`}
	}
	switch kind {
	case "bool":
		switch strings.ToLower(text) {
		case "true", "yes", "on", "y", "t", "1":
			return "true", nil
		case "false", "no", "off", "n", "f", "0":
			return "false", nil
		}
		return "", &formatError{fmt.Sprintf("%q is neither true nor false", text), "write true or false"}
	case "int":
		if n, err := strconv.ParseInt(text, 0, 0); err == nil {
			return strconv.FormatInt(n, 10), nil
		}
		// Accept whole numbers like 1e6 and 10.0, too, as far as a float64 holds them exactly.
		if f, err := strconv.ParseFloat(text, 64); err == nil && f == math.Trunc(f) && math.Abs(f) < 1<<53 {
			return strconv.FormatInt(int64(f), 10), nil
		}
		return "", &formatError{fmt.Sprintf("%q is not a whole number", text), "write it like 1000"}
	case "duration":
		short := strings.ToLower(strings.Join(strings.Fields(text), ""))
		if d, err := duration.Parse(short); err == nil {
			return d.String(), nil
		}
		if _, err := strconv.ParseFloat(short, 64); err == nil {
			return "", &formatError{text + " has no unit", fmt.Sprintf("write %ss for seconds, or %[1]sms for milliseconds", short)}
		}
		return "", &formatError{fmt.Sprintf("%q is not a duration", text), "write it like 1.5s, 500ms or 2m"}
	case "stringSlice":
		parts := itemBreak().Split(text, -1)
		for i := range parts {
			parts[i] = strings.TrimSpace(parts[i])
		}
		return strings.Join(parts, ","), nil
	}
	return text, nil
}

// itemBreak matches what separates the items of a list in one text. A flag would drop all lines but the first.
var itemBreak = lazy.Regexp(`\s*[,\n]\s*`)

// kindOf returns the kind for [normalize] of a value that is decoded into a t.
func kindOf(t reflect.Type) string {
	switch {
	case t == reflect.TypeFor[time.Duration]():
		return "duration"
	case t.Kind() == reflect.Int:
		return "int"
	}
	return t.Kind().String()
}

// splitCommand splits a command that was written as one string at its spaces. It refuses characters that are special to
// a shell, because no shell will read the command.
func splitCommand(text string) ([]string, error) {
	if strings.ContainsAny(text, "\"'\\$`|&;<>()*?~#\n") {
		return nil, &formatError{"no shell reads this command", "write a list of the program and its arguments, like [sh, -c, 'echo $HOME']"}
	}
	return strings.Fields(text), nil
}

const oddSpace = "the line has a space that is not an ordinary one"

// oddSpaceAfterKey matches a key that is followed by a Unicode space, as in text pasted from a web page. YAML takes
// such a space for a letter, and the whole line for one value.
var oddSpaceAfterKey = lazy.Regexp(`^[^\s"'#]+:[\x{a0}\x{2000}-\x{200b}\x{202f}\x{3000}]`)

// hasOddSpace reports whether value is really a key and its value, with a Unicode space between them.
func hasOddSpace(value string) bool { return oddSpaceAfterKey().MatchString(value) }

// invalidLines match common causes of syntax errors: invisible characters, and Markdown that was pasted along.
var invalidLines = []struct {
	line       *regexp.Regexp
	what, hint string
}{
	{regexp.MustCompile(`^ *\t\s*[^\s#]`), "the line is indented with a tab", "use spaces"},
	{regexp.MustCompile(`^(\s|- )*([^\s"'#]+:)?[\x{a0}\x{2000}-\x{200b}\x{202f}\x{3000}\x{feff}]`), oddSpace, "type its spaces again"},
	{regexp.MustCompile("^\\s*```"), "the line is Markdown", "remove it"},
}

// syntaxError returns the usage error for err, a YAML syntax error in the file at path. It names the first line that
// matches invalidLines or is not UTF-8, if there is one.
func syntaxError(path, text string, err error) error {
	number := 0
	for line := range strings.Lines(text) {
		number++
		for _, s := range invalidLines {
			if s.line.MatchString(line) {
				return cli.Errorf(cli.Usage, s.hint, "%s:%d: %s: %w", path, number, s.what, err)
			}
		}
		if !utf8.ValidString(line) {
			return cli.Errorf(cli.Usage, "save the file as UTF-8", "%s:%d: the line is not UTF-8", path, number)
		}
	}
	return cli.Errorf(cli.Usage, `the file is YAML: keys and values, like  http: 127.0.0.1:8080; values with other characters need quotes`, "%s: %w", path, err)
}
