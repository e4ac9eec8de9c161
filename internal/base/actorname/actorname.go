// Package actorname shows the names of entities, and of the hosts that start them, in the words of their users.
//
// The registry calls an entity "entity:room:a%2Fb", and its host "kind:room". People see "entity:room:a/b" and "room",
// and may type these. Programs always get the names of the registry. address.go makes those, and the names of queues.
package actorname

import (
	"fmt"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/base/lazy"
)

const (
	entityPrefix = "entity:"
	hostPrefix   = "kind:"
	hashMark     = "%%" // It stands before the hash of a name that was cut.

	// Blanks are the letters and symbols that look like spaces.
	Blanks = "\u115f\u1160\u2800\u3164\uffa0"
)

// Shown returns the name of an actor for people. A key keeps the escapes of the percent sign, and of all that a reader
// could not see. So the result is as safe for a terminal as name, and [Meant] can undo it.
func Shown(name string) string {
	if kind, isHost := strings.CutPrefix(name, hostPrefix); isHost && kind != "" {
		return kind
	}
	kind, key, isEntity := split(name)
	if !isEntity || Meant(name) != name { // No entity has that name.
		return name
	}
	return entityPrefix + unescape(kind, "%:") + ":" + unescape(key, "%")
}

// Meant returns the name in the registry that [Shown] shows as text, if no actor has text itself as its name.
func Meant(text string) string {
	kind, key, isEntity := split(text)
	if !isEntity {
		return hostPrefix + text
	}
	return entityPrefix + escape(kind) + ":" + escape(key)
}

// IsEntity reports whether text has the form of an entity's name, as it is shown or as the registry has it.
func IsEntity(text string) bool {
	_, _, isEntity := split(text)
	return isEntity
}

// WithoutKey returns what name has in common with the other entities of its kind. It leaves other names as they are.
func WithoutKey(name string) string {
	if _, key, isEntity := split(name); isEntity {
		return strings.TrimSuffix(name, key)
	}
	return name
}

// inText matches the name of an entity, and that of a host before its node.
var inText = lazy.Regexp(`\bentity:[\w.~%-]+:[\w.~%-]*|\bkind:[^\s@]+@`)

// InText applies [Shown] to the names in a message. It is not for commands in hints, whose names need quotes afterwards.
func InText(text string) string { return ReplaceAll(text, Shown) }

// ReplaceAll applies show to the names in a message.
func ReplaceAll(text string, show func(name string) string) string {
	if !strings.Contains(text, entityPrefix) && !strings.Contains(text, hostPrefix) {
		return text
	}
	return inText().ReplaceAllStringFunc(text, show)
}

func split(name string) (kind, key string, isEntity bool) {
	rest, hasPrefix := strings.CutPrefix(name, entityPrefix)
	kind, key, hasKey := strings.Cut(rest, ":")
	return kind, key, hasPrefix && hasKey
}

// isPlain reports whether the registry has c without an escape.
func isPlain(c byte) bool {
	switch {
	case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9':
		return true
	}
	return strings.IndexByte("-._~", c) >= 0
}

// escape writes a kind or a key as the registry has it. It leaves percent signs alone, because they begin the escapes
// that unescape has kept.
func escape(part string) string {
	var b strings.Builder
	for _, c := range []byte(part) {
		if isPlain(c) || c == '%' {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, "%%%02X", c)
		}
	}
	return b.String()
}

// unescape undoes the escapes of the visible characters that are not among keep, and of single spaces between others.
func unescape(part, keep string) string {
	var b strings.Builder
	for part != "" && !strings.HasPrefix(part, hashMark) {
		r, size := firstEscaped(part)
		isEdge := b.Len() == 0 || size == len(part) || strings.HasSuffix(b.String(), " ")
		if size == 0 || !isVisible(r, isEdge) || strings.ContainsRune(keep, r) {
			size = max(size, 1)
			b.WriteString(part[:size])
		} else {
			b.WriteRune(r)
		}
		part = part[size:]
	}
	return b.String() + part
}

// isVisible reports whether a reader would see r in a name. A space is not seen at an edge: at either end, or after
// another space.
func isVisible(r rune, isEdge bool) bool {
	if r == ' ' && isEdge {
		return false
	}
	return unicode.IsPrint(r) && !strings.ContainsRune(Blanks, r)
}

// firstEscaped returns the character whose escapes begin text, and their length. That is zero if there is none, or if
// escape would write it in another way.
func firstEscaped(text string) (r rune, size int) {
	for size = 3; size <= min(len(text), 3*utf8.UTFMax); size += 3 {
		char, err := url.PathUnescape(text[:size])
		isWholeChar := err == nil && utf8.ValidString(char) && len(char) == size/3
		if isWholeChar && escape(char) == text[:size] {
			r, _ = utf8.DecodeRuneInString(char)
			return r, size
		}
	}
	return 0, 0
}
