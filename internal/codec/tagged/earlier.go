package tagged

import "bytes"

// Releases up to 0.6 record no format. Only what they have stored or send is judged by its content, and only here.

// EarlierFormat returns the format of an argument that has come without one, as JSON or as packed bytes. The Python
// package ends its arguments with the member "$exact".
func EarlierFormat(arg []byte) string {
	if HasMagicText(arg) {
		arg = fromText(arg, headEnd(fromText(arg, headStart)))
	}
	if HasMagic(arg) {
		arg, _ = splitHead(arg)
	}
	if bytes.HasSuffix(arg, []byte(`{"$exact":1}`)) || bytes.HasSuffix(arg, []byte(`,"$exact":1}`)) {
		return FormatTags
	}
	return FormatPlain
}

// EarlierAnswerFormat returns the format of an answer whose run has neither a format nor its argument. As in the Python
// package of those releases, the answer has tags if it is packed, or has one that is known.
func EarlierAnswerFormat(answer []byte) string {
	if HasMagicText(answer) || hasKnownTag(answer) {
		return FormatTags
	}
	return FormatPlain
}

func hasKnownTag(text []byte) bool {
	for _, tag := range []string{"tuple", "set", "frozenset", "dict", "date", "datetime", "time", "timedelta", "decimal", "uuid", "complex", "float"} {
		if bytes.Contains(text, []byte(`{"$`+tag+`":`)) {
			return true
		}
	}
	return bytes.Contains(text, []byte(`{"$is:`)) || bytes.Contains(text, []byte(noteName+":"))
}

// hasTags reports whether an argument in that format, which may be empty, has tags.
func hasTags(format string, arg []byte) bool {
	return format == FormatTags || format == "" && EarlierFormat(arg) == FormatTags
}
