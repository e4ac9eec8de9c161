package value

// SizeAsJSON returns the length of c as JSON, without converting it. If c has no form in JSON, it counts the part
// before the error.
func (c CBOR) SizeAsJSON() int {
	out := new(output)
	_ = (&jsonWriter{reader: reader{c}, out: out}).value(MaxDepth) // The conversion reports the error.
	return out.size
}

// CountValues returns an upper bound for the number of values and keys in a JSON text. Callers use it to bound
// memory: a value may take two bytes in the text, but many times more when it is decoded.
func CountValues(text []byte) int64 {
	n, inString := int64(1), false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			inString = !inString
		case inString && c == '\\':
			i++
		case !inString:
			switch c {
			case ',', ':', '[', '{': // A value or a key may follow.
				n++
			}
		}
	}
	return n
}
