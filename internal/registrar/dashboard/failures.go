package dashboard

import (
	"cmp"
	"slices"
	"strings"
	"unicode"

	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/journal"
)

// Limits of the failures of a batch.
const (
	maxListed   = 50   // Groups in an answer.
	maxTracked  = 1000 // Groups that are counted. The runs of further ones count as in no group.
	maxExamples = 20   // Runs of a group.
	maxMessage  = 300  // Bytes of a message that decide its group.
)

// A failureGroup is the runs that have ended with the same error.
type failureGroup struct {
	State string        `json:"state"`
	Error string        `json:"error"`
	Count int           `json:"count"`
	Runs  []journal.Run `json:"runs"`

	message string // That of the first run.
}

// A failureKey is what the runs of a group have in common.
type failureKey struct{ state, kind, pattern string }

// failures groups failed runs. It does no I/O. The zero value is empty.
type failures struct {
	groups []*failureGroup
	byKey  map[failureKey]*failureGroup
	total  int
}

// add counts an unsuccessful run in the group of its error. Runs are grouped by state, by message with numbers and
// paths masked, and by canceller or error type. For a program, the error line of its output takes the place of the
// message. causeOf returns that type or line for a masked message.
//
// A group shows its exact message until a run with a different one joins. Beyond maxTracked groups, a new error counts
// only toward the total.
func (f *failures) add(run *journal.Run, causeOf func(pattern string) cause) {
	f.total++
	message := messageOf(run)
	key := failureKey{state: run.State, pattern: generalize(message)}
	switch run.State {
	case journal.RunCanceled:
		key.kind = "canceled by " + run.Canceller.Name
	case journal.RunFailed:
		c := causeOf(key.pattern)
		key.kind = c.Type
		if c.Line != "" {
			// A program has no error type, so its message, such as the exit status, takes that place.
			key.kind = message
			// c.pattern is the line without the names of the program's input files, which differ between runs.
			key.pattern = generalize(c.pattern)
			message = c.Line
		}
	}
	g := f.byKey[key]
	switch {
	case g == nil && len(f.groups) == maxTracked:
		return
	case g == nil:
		if f.byKey == nil {
			f.byKey = make(map[failureKey]*failureGroup)
		}
		g = &failureGroup{State: run.State, Error: title(key.kind, message), message: message}
		f.byKey[key], f.groups = g, append(f.groups, g)
	case message != g.message: // The runs share only the masked message.
		g.Error = title(key.kind, key.pattern)
	}
	g.Count++
	if len(g.Runs) < maxExamples {
		g.Runs = append(g.Runs, *run)
	}
}

// largest returns the largest groups, and the number of the other runs. The list is never nil, and is copied after the
// cut so that it does not keep the other groups in memory.
func (f *failures) largest() (listed []*failureGroup, others int) {
	listed = append([]*failureGroup{}, f.groups...)
	slices.SortStableFunc(listed, func(a, b *failureGroup) int { return cmp.Compare(b.Count, a.Count) })
	listed, others = slices.Clone(listed[:min(len(listed), maxListed)]), f.total
	for _, g := range listed {
		others -= g.Count
	}
	return listed, others
}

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
