// Package idtext compares ids as people type them: in either case, with or without hyphens, and often only their end.
package idtext

import (
	"encoding/hex"
	"strings"
)

// Digits returns text in lower case and without hyphens.
func Digits(text string) string { return strings.ToLower(strings.ReplaceAll(text, "-", "")) }

// EndsWith reports whether id ends with the digits of text. Short ids are the end of an id, because its start is a
// timestamp, which many ids share.
func EndsWith(id [16]byte, text string) bool {
	var all [2 * len(id)]byte // It stays on the stack, because a search compares every context of a node.
	hex.Encode(all[:], id[:])
	digits := Digits(text)
	return len(digits) <= len(all) && string(all[len(all)-len(digits):]) == digits
}

// NotRunning returns the text of the error for an id that no running work has. A search that hides the work of other
// owners must use the same text, because another wording would reveal that work.
func NotRunning(text string) string {
	const wholeID = 32 // digits
	if len(Digits(text)) < wholeID {
		return "nothing that runs has an id that ends with " + text
	}
	return "nothing that runs has the id " + text
}
