// Package hostile has test inputs for names, reasons, errors and output. Each does harm if a program interprets it
// and does not treat it as plain text.
package hostile

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// A Text is one hostile input.
type Text struct {
	What string // the kind of input, for test names
	Text string
}

// Texts lists all inputs. All code that outputs untrusted text has a test that uses all of them.
var Texts = []Text{
	{"markup", `<script>alert(1)</script><img src=x onerror=alert(1)>&lt;`},
	{"quotes", "a\"b'c`d\\e"},
	{"line ends", "a\nforged: line\r\nevent: forged\rdata: x"},
	{"escape sequences", "\x1b[2J\x1b]0;title\x07\x1b[31mred"},
	{"C1 control characters", "a\u0085b\u009b2Jc\x7fd"},
	{"marks that turn text", "a\u202egnp.exe\u2066b"},
	{"separators of lines", "a\u2028b\u2029c"},
	{"invisible characters", "a\u200b\u2060\ufeff\U000e0041b"},
	{"bytes that are not UTF-8", "caf\xe9 \xff\xc3"},
	{"NUL", "a\x00b"},
	{"a formula", `=HYPERLINK("http://192.0.2.1";"x")`},
	{"a command", "$(touch ran)`touch ran`;touch ran|touch ran&touch ran"},
	{"a template", "{{.}}{{range .}}${HOME}"},
	{"a format", "%s%n%!d(MISSING)%%"},
	{"YAML", "yes: [&a *a] # !!int"},
	{"columns", "a    b\tc|d,e"},
	{"a line of spaces", "a" + strings.Repeat(" ", 90) + "forged"},
	{"wide characters", "日本語のノード🚀"},
	{"a flag", "--help"},
	{"length", strings.Repeat("long ", 200_000)},
}

// Names returns the elements of Texts that isName accepts as the name of an actor or node.
func Names(isName func(string) bool) (names []Text) {
	for _, t := range Texts {
		if isName(t.Text) {
			names = append(names, t)
		}
	}
	return names
}

// Find returns an error if output contains invalid UTF-8, or a control character other than a newline.
func Find(output string) error {
	if !utf8.ValidString(output) {
		return fmt.Errorf("%.200q is not UTF-8", output)
	}
	for i, r := range output {
		if r != '\n' && !unicode.IsGraphic(r) {
			return fmt.Errorf("%.100q has %U", output[max(0, i-20):], r)
		}
	}
	return nil
}
