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
	return strings.HasSuffix(hex.EncodeToString(id[:]), Digits(text))
}
