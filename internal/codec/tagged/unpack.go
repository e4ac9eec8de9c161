package tagged

// Unpack returns the JSON of a value in this format, and the parts to which its tags refer. data is JSON or packed bytes.
func Unpack(data []byte) (text []byte, parts [][]byte) {
	if HasMagicText(data) {
		data = fromText(data, len(data))
	}
	if !HasMagic(data) {
		return data, nil
	}
	text, _ = splitHead(data)
	return text, partsOf(data)
}
