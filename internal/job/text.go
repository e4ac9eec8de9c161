package job

import "strings"

// CutMiddle returns text without its middle if it has more than limit bytes. The last lines of a stack trace matter
// most in Python, and the first ones in other languages.
func CutMiddle(text string, limit int) string {
	const gap = "\n…\n"
	half := (limit - len(gap)) / 2
	switch {
	case len(text) <= limit:
		return text
	// The limit leaves no room for text beside the gap.
	case half <= 0:
		return ""
	}
	// The cuts may have split characters, whose remains are dropped.
	return strings.ToValidUTF8(text[:half]+gap+text[len(text)-half:], "")
}
