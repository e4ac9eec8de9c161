package value

// DecodeStored decodes the stored result of a run, which is JSON, into a pointer.
func DecodeStored(stored []byte, into any) error {
	return Decode(JSON(stored).Encode(), into, false)
}
