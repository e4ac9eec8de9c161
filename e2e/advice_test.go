//go:build unix

package e2e_test

import (
	"regexp"
	"strings"
	"testing"
)

// advised returns the arguments of the first command in text that begins with "tandem " or "td ", and then with start.
// A command ends with its line, a semicolon, a comment or a double quote, so advice with other words after it does not
// run. pairs has placeholders, such as FILE, and their values. The test fails if another placeholder is left.
func advised(t *testing.T, text, start string, pairs ...string) []string {
	t.Helper()
	found := regexp.MustCompile(`\b(?:tandem|td) (` + regexp.QuoteMeta(start) + `[^\n;#"]*)`).FindStringSubmatch(text)
	if found == nil {
		t.Fatalf("this does not advise tandem %s:\n%s", start, text)
	}
	args := regexp.MustCompile(`'[^']*'|\S+`).FindAllString(found[1], -1)
	placeholder := regexp.MustCompile(`^[A-Z]+$`)
	for i, word := range args {
		args[i] = strings.Trim(word, "'")
		if !placeholder.MatchString(word) {
			continue
		}
		if args[i] = strings.NewReplacer(pairs...).Replace(word); args[i] == word {
			t.Fatalf("%q needs a value for %s", found[0], word)
		}
	}
	return args
}

// awaitAdvice repeats a command until one of its outputs advises a command that begins with start. It returns both
// outputs.
func (l *loneTandem) awaitAdvice(start string, args ...string) (text string) {
	l.Helper()
	askUntil(l.T, "the advice tandem "+start, func() bool {
		out, errOut, _ := l.run(args...)
		if text != out+errOut {
			text = out + errOut
			l.Log(text)
		}
		return strings.Contains(text, "tandem "+start) || strings.Contains(text, "td "+start)
	})
	return text
}
