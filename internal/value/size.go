package value

// SizeAsJSON returns how many bytes c has as JSON, without converting it. Of a value that has no form in JSON, it
// counts the part before the error.
func (c CBOR) SizeAsJSON() int {
	out := new(output)
	_ = (&jsonWriter{reader: reader{c}, out: out}).value(MaxDepth) // Whoever converts c reports the error.
	return out.size
}

// CountValues returns an upper bound for the number of values and keys in a JSON text. Decoded, each
// of them takes many times the two bytes that it may have in the text.
func CountValues(text []byte) int64 {
	n, inString := int64(1), false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			inString = !inString
		case inString && c == '\\':
			i++
		case !inString && (c == ',' || c == ':' || c == '[' || c == '{'):
			n++
		}
	}
	return n
}
