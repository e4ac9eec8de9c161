package batch

import (
	"slices"
	"strings"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
)

var wordBreaks = strings.NewReplacer(" ", "", "_", "", "-", "")

// plainName returns what all spellings of a column's name have in common. They may differ in letter case, in what is
// between their words, and in how Unicode writes their accents.
func plainName(name string) string {
	return wordBreaks.Replace(cases.Fold().String(strings.ToUpper(norm.NFKC.String(name))))
}

// setNames gives t the names of its columns. Braces that spell just one of them in another way become its placeholder.
func (t *Template) setNames(names []string) {
	t.names, t.respelled = names, nil
	plain := make([]string, len(names))
	for i, name := range names {
		plain[i] = plainName(name)
	}
	respelled := make(map[string]piece)
	for p := range t.allPieces() {
		if p.kind != otherBraces || strings.TrimSpace(p.inner()) != p.inner() { // Think of { print }.
			continue
		}
		for _, part := range slices.Backward(parts) {
			name, hasPart := strings.CutSuffix(plainName(p.inner()), part)
			i := slices.Index(plain, name)
			if isUnique := i >= 0 && !slices.Contains(plain[i+1:], name); hasPart && name != "" && isUnique {
				respelled[p.text] = piece{text: p.text, kind: oneColumn, column: i + 1, part: part, isName: true}
				break
			}
		}
	}
	t.respelled = respelled
}

// countNames returns how many placeholders would name one of these columns. It leaves out those that mean something
// without a header, like {1}, {#} and ${HOME}, because any row may have such a cell.
func (t *Template) countNames(names []string) (n int) {
	with, without := *t, *t
	with.setNames(names)
	without.names = nil
	for p := range with.allPieces() {
		if p.isName && !p.isVariable() && without.braces(p.text).kind == otherBraces {
			n++
		}
	}
	return n
}
