package failures

import (
	"cmp"
	"slices"
	"strings"
	"unicode"

	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/journal"
)

// maxMessage is how many bytes of a message decide its group.
const maxMessage = 300

// title joins the type of an error and its message. It omits an empty part, and a type with which the message already
// starts.
func title(kind, message string) string {
	if kind == "" || message == "" || strings.HasPrefix(message, kind+":") {
		return cmp.Or(message, kind)
	}
	return kind + ": " + message
}

// messageOf returns the start of the reason of run. It strips the prefix "actor@node: " from an error, so that the same
// error on different nodes has the same message.
func messageOf(run *journal.Run) string {
	message := run.Reason
	if source, rest, ok := strings.Cut(message, ": "); ok && run.State == journal.RunFailed && strings.HasPrefix(source, run.Actor.Name+"@") {
		message = rest
	}
	// InText rewrites encoded actor names to the form that users know.
	return clipMessage(actorname.InText(message))
}

// clipMessage returns the start of message.
func clipMessage(message string) string {
	if len(message) > maxMessage {
		message = strings.ToValidUTF8(message[:maxMessage], "") + "…"
	}
	return strings.TrimSpace(message)
}

// codeWords are the words after which a number tells errors apart.
var codeWords = []string{"status", "code", "signal", "errno", "error", "http"}

// generalize masks the numbers, ids, paths and node names in message, so that errors which differ only in these are
// grouped together. A short word after one like "status" is kept, because such a code tells errors apart.
func generalize(message string) string {
	var b strings.Builder
	previous := ""
	for message != "" {
		end := strings.IndexFunc(message, isSeparator)
		if end < 0 {
			end = len(message)
		}
		// Dots and colons belong to a word, as in a path, except as punctuation at its end.
		if word := strings.TrimRight(message[:end], ".:"); word != "" {
			isCode := len(word) <= 3 && slices.ContainsFunc(codeWords, func(w string) bool { return strings.EqualFold(w, previous) })
			if isCode {
				b.WriteString(word)
			} else {
				b.WriteString(generalizeWord(word))
			}
			previous, message = word, message[len(word):]
			continue
		}
		// No word starts here, so copy one separator or punctuation mark. All of these are single bytes.
		b.WriteByte(message[0])
		message = message[1:]
	}
	return b.String()
}

func isSeparator(c rune) bool { return c <= ' ' || strings.ContainsRune(`"'()[]{}<>,;=`+"`", c) }

// generalizeWord masks what varies between occurrences of an error in one word: a URL, a Unix or Windows path, the node
// in actor@node, a number or time, or a hex id. A word with one inner slash and no dot, like I/O, is not a path. In any
// other word, only the numbers are masked.
func generalizeWord(word string) string {
	hasDigit := strings.ContainsFunc(word, unicode.IsDigit)
	switch slashes := strings.Count(word, "/"); {
	case strings.Contains(word, "://"):
		return "<url>"
	case slashes > 1, slashes == 1 && (word[0] == '/' || strings.Contains(word, ".")), strings.Contains(word, `:\`):
		return "<path>"
	case strings.Contains(word, "@"):
		name, _, _ := strings.Cut(word, "@")
		return generalizeWord(name) + "@…"
	case !hasDigit:
		return word
	case strings.Trim(word, "0123456789.-+:") == "":
		return "<n>"
	case len(word) >= 8 && strings.Trim(strings.TrimPrefix(strings.ToLower(word), "0x"), "0123456789abcdef-.") == "":
		// A hex id gets the same mask as a number, because some ids happen to have only decimal digits.
		return "<n>"
	}
	var b strings.Builder
	isInNumber := false
	for i, c := range word {
		isDecimalPoint := c == '.' && i+1 < len(word) && unicode.IsDigit(rune(word[i+1]))
		isDigit := unicode.IsDigit(c) || isInNumber && isDecimalPoint
		if !isDigit {
			b.WriteRune(c)
		} else if !isInNumber {
			b.WriteString("<n>")
		}
		isInNumber = isDigit
	}
	return b.String()
}
