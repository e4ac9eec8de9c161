package usererr

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/tandem-actors/tandem/internal/base/lazy"
)

// bare matches words that need no quotes in any shell.
var bare = lazy.Regexp(`^[A-Za-z0-9_@%+:,./-][A-Za-z0-9_@%+=:,./-]*$`)

// Quote quotes words for a shell and joins them with spaces. Hints contain untrusted text, and users paste them into
// a shell.
func Quote(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		switch {
		case bare().MatchString(word):
			quoted[i] = word
		case strings.Contains(word, "  ") || strings.ContainsFunc(word, func(r rune) bool { return r == unicode.ReplacementChar || !unicode.IsPrint(r) }):
			quoted[i] = quoteBytes(word)
		default:
			quoted[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(quoted, " ")
}

// quoteBytes quotes word as $'...', which bash, zsh and ksh support but plain sh does not. It escapes unprintable
// bytes. It also escapes repeated spaces, because printing a hint collapses them.
func quoteBytes(word string) string {
	var b strings.Builder
	for i, c := range []byte(word) {
		isUnprintable := c < ' ' || c > '~'
		isSpecial := c == '\'' || c == '\\'
		isRepeatedSpace := c == ' ' && i > 0 && word[i-1] == ' '
		if isUnprintable || isSpecial || isRepeatedSpace {
			fmt.Fprintf(&b, `\%03o`, c)
		} else {
			b.WriteByte(c)
		}
	}
	return "$'" + b.String() + "'"
}

// Verbatim protects a user's text within a hint. A program with another name than tandem puts that name into its hints,
// and must not change the user's words. The protection is a no-break space after the word tandem.
func Verbatim(text string) string { return strings.ReplaceAll(text, "tandem ", "tandem\u00a0") }

// Plain removes the protection of [Verbatim] from a hint that is about to be printed.
func Plain(hint string) string { return strings.ReplaceAll(hint, "tandem\u00a0", "tandem ") }
