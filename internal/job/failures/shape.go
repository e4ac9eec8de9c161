package failures

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/base/lazy"
)

// maxSlots is how many words of a message may turn out to be names. Each has a bit in a slotSet.
const maxSlots = 32

// A slotSet has a bit for each slot of a shape.
type slotSet uint32

func (s slotSet) has(i int) bool { return s&(1<<i) != 0 }

// A shape is a message, split into its slots and the text around them. A slot is a word that may be a name. Whether it is
// one shows only beside other messages; see merge.go.
type shape struct {
	around []string // One more than slots.
	slots  []slot
	tail   slotSet // The last slot, if it is the end of a message that was cut.
}

type slot struct {
	word  string
	signs int // How much says that word is a name. Two signs make it all but certain.
}

// anyName stands for the names in which the failures of a group differ.
const anyName = "<name>"

const (
	// unspaced has the scripts that put no spaces between words.
	unspaced = `\p{Han}\p{Hiragana}\p{Katakana}\p{Thai}ー`
	wordPart = `(?:<n>|<path>|<url>|[^\PL` + unspaced + `]|[\pM\pN_@…+%~/-])+`
)

var (
	// word matches a word of a result of generalize, such as ann, o'brien, ann.lee@… or db<n>.example.com:<n>.
	word = lazy.Regexp(wordPart + `(?:[.:']` + wordPart + `)*|[` + unspaced + `]+`)
	// clause matches text without spaces that is longer than the names in its script.
	clause = lazy.Regexp(`^[` + unspaced + `]{4}`)
	// subword matches the parts of a code such as NoSuchKey or rate_limited.
	subword = lazy.Regexp(`\p{Lu}+\p{Ll}*|\p{Ll}+`)
	// dotted matches the name of a host or a file.
	dotted = lazy.Regexp(`\.[a-z<][a-z<>]{0,7}(:<n>)?$`)
	// nameGap matches what is between the capitalized words of a name, as in Bob van Dyke.
	nameGap = lazy.Regexp(`^ ((van|von|de[lnr]?|d[aiu]|dos|l[ae]|te[nr]|bin|al) )*`)

	closingQuotes = map[rune]string{'"': `"`, '\'': `'`, '`': "`", '‘': "’", '“': "”"}
)

// shapeOf returns the shape of a result of generalize.
func shapeOf(pattern string) (s shape) {
	var before [2]string // The last two words, the nearest first.
	done := 0            // The end of the last slot.
	var starts []int     // Of all words.
	for at := 0; len(s.slots) < maxSlots; {
		found := word().FindStringIndex(pattern[at:])
		if found == nil {
			break
		}
		start := at + found[0]
		starts = append(starts, start)
		if strings.Contains(pattern[at:start], ":") && roleOf(before[0]) == linksNext && !isCodeWord(before[0]) {
			before[0] = "" // The clause has ended.
		}
		end, isQuoted := endOfName(pattern, start, at+found[1])
		text := pattern[start:end]
		signs, ok := signsOf(text, before, isQuoted, endsClause(pattern[end:]))
		if ok && (signs > 0 || text != pattern) { // A word alone is the cause.
			s.around, s.slots = append(s.around, pattern[done:start]), append(s.slots, slot{text, signs})
			done = end
		}
		before, at = [2]string{text, before[0]}, end
	}
	s.around = append(s.around, pattern[done:])
	isCut := strings.HasSuffix(pattern, "…") && !strings.HasSuffix(pattern, "@…")
	if isCut && len(starts) > tailStep {
		return s.withTail(pattern, starts[(len(starts)-1)/tailStep*tailStep])
	}
	return s
}

// tailStep is the most words in the tail of a message that was cut. A longer name moves the cut, but seldom to another
// multiple of this.
const tailStep = 8

// withTail returns s with pattern[start:] as its last slot. A word begins at start.
func (s shape) withTail(pattern string, start int) shape {
	i, done := 0, 0
	for ; i < len(s.slots) && done+len(s.around[i]) < start; i++ {
		done += len(s.around[i]) + len(s.slots[i].word)
	}
	return shape{append(s.around[:i], pattern[done:start], ""), append(s.slots[:i], slot{word: pattern[start:]}), 1 << i}
}

// endOfName extends the word pattern[start:end] to a name of several words: all that is in quotes, unless that is a
// sentence, or capitalized words, as in Ann Lee.
func endOfName(pattern string, start, end int) (_ int, isQuoted bool) {
	opening, _ := utf8.DecodeLastRuneInString(pattern[:start])
	if closing := closingQuotes[opening]; closing != "" {
		rest, _, isClosed := strings.Cut(pattern[end:], closing)
		quoted := pattern[start:end] + rest
		if isClosed && !isSentence(quoted) {
			return end + len(rest), true
		}
	}
	for last := pattern[start:end]; isProperNoun(last) && strings.HasPrefix(pattern[end:], " "); {
		next := end + len(nameGap().FindString(pattern[end:]))
		last = word().FindString(pattern[next:])
		if !isProperNoun(last) || !strings.HasPrefix(pattern[next:], last) {
			break
		}
		end = next + len(last)
	}
	return end, false
}

func isSentence(text string) bool {
	words := strings.Fields(text)
	isKnown := func(w string) bool { return roleOf(strings.Trim(w, ".,:")) != 0 }
	return len(words) > 1 && slices.ContainsFunc(words, isKnown) && !dotted().MatchString(text)
}

func isProperNoun(text string) bool {
	first, _ := utf8.DecodeRuneInString(text)
	return unicode.IsUpper(first) && text != strings.ToUpper(text) && roleOf(text) == 0
}

func endsClause(rest string) bool { return rest == "" || strings.ContainsAny(rest[:1], ".,:;)\n") }

// signsOf counts the signs that text is a name. ok is false if it must not be taken for one, because it may be what tells
// two causes apart. before has the two words before it, the nearest first.
func signsOf(text string, before [2]string, isQuoted, isLast bool) (signs int, ok bool) {
	switch {
	case strings.ContainsAny(text, "0123456789") || !strings.ContainsFunc(text, unicode.IsLetter):
		return 0, false // generalize has kept these digits as a code.
	case hasFormOfName(text), isQuoted && roleOf(before[0]) == isNamed:
		return 2, true
	case tellsCause(text), isCodeWord(before[0]), isLack(before):
		return 0, false
	}
	// In "failed to parse", a verb follows.
	isVerb := strings.EqualFold(before[0], "to") && roleOf(before[1]) == tellsWhy
	isAnnounced := roleOf(before[0]) == isNamed || roleOf(before[0]) == namesNext && !isVerb
	if isQuoted {
		return 1 + count(isAnnounced), true
	}
	switch {
	case roleOf(text) != 0, isVerb, isLast && isParticiple(text), clause().MatchString(text):
		return 0, false
	case isAnnounced:
		return 1 + count(isProperNoun(text)), true
	case roleOf(before[0]) == linksNext, len(text) > 1 && text == strings.ToUpper(text) && text != strings.ToLower(text):
		return 0, false // As in "is sealed", or ENOSPC.
	}
	return count(strings.ContainsAny(text, "<'")), true // As in user<n>, or ann's.
}

// isLack reports whether the two words, the nearest first, are like "out of". What follows them is the cause.
func isLack(before [2]string) bool {
	return strings.EqualFold(before[0], "of") && slices.Contains([]string{"out", "lack", "because"}, strings.ToLower(before[1]))
}

// hasFormOfName reports whether text is an address, a file, a host or an entity, or has been masked as a whole.
func hasFormOfName(text string) bool {
	if slices.Contains([]string{"<n>", "<path>", "<url>"}, text) || strings.Contains(text, "@") || strings.HasPrefix(text, "entity:") {
		return true
	}
	// The type of an error may have dots, too, as in socket.timeout.
	if i := strings.LastIndexByte(text, '.'); i >= 0 && dotted().MatchString(text[i:]) {
		return !isCauseWord(text[i+1:])
	}
	return strings.HasSuffix(text, ":<n>")
}

// tellsCause reports whether text, or a part of it, is a word that tells causes apart.
func tellsCause(text string) bool {
	if !strings.ContainsFunc(text, func(c rune) bool { return !unicode.IsLower(c) }) { // Most words have only one part.
		return isCauseWord(text)
	}
	return slices.ContainsFunc(subword().FindAllString(text, -1), isCauseWord)
}

func isCauseWord(text string) bool {
	return roleOf(text) == tellsWhy || strings.HasSuffix(text, "error") || strings.HasSuffix(text, "Error")
}

// isCodeWord reports whether a code follows text. That is not so after "error", which many programs print before any message.
func isCodeWord(text string) bool {
	text = strings.ToLower(text)
	return text != "error" && slices.Contains(codeWords, text)
}

// isParticiple reports whether text looks like "jammed" or "pending", rather than like "fred" or "ming".
func isParticiple(text string) bool {
	hasEnding := strings.HasSuffix(text, "ed") || strings.HasSuffix(text, "ing") || strings.HasSuffix(text, "ble")
	return hasEnding && len(text) > 5 && text == strings.ToLower(text)
}

func count(is bool) int {
	if is {
		return 1
	}
	return 0
}

// foundIn returns the slots whose words are in text. A word does not count if a neighbor is there with it, because text
// then has the message, and not a name.
func (s shape) foundIn(text string) (found slotSet) {
	for i, slot := range s.slots {
		const near = 4 // Bytes.
		before, after := s.around[i], s.around[i+1]
		before, after = before[max(0, len(before)-near):], after[:min(len(after), near)]
		hasBefore := strings.HasSuffix(before, " ") && strings.Contains(text, before+slot.word)
		hasAfter := strings.HasPrefix(after, " ") && strings.Contains(text, slot.word+after)
		if strings.Contains(text, strings.TrimSuffix(slot.word, "'s")) && !hasBefore && !hasAfter {
			found |= 1 << i
		}
	}
	return found
}

// frame returns what all messages have in common that differ only in their slots.
func (s shape) frame() string {
	return strings.Join(s.around, "\x00") + string(rune('0'+len(s.slots))) + strings.Repeat("…", count(s.tail != 0))
}

// words returns the words of the slots, without those in names.
func (s shape) words(names slotSet) string {
	var b strings.Builder
	for i, slot := range s.slots {
		if !names.has(i) {
			b.WriteString(slot.word)
		}
		b.WriteByte(0)
	}
	return b.String()
}

// text returns the message with anyName for the slots in names.
func (s shape) text(names slotSet) string {
	var b strings.Builder
	for i, slot := range s.slots {
		if (names & s.tail).has(i) {
			slot.word = "…"
		} else if names.has(i) {
			slot.word = anyName
		}
		b.WriteString(s.around[i] + slot.word)
	}
	return b.String() + s.around[len(s.slots)]
}
