package value

// DecodeStored decodes the stored result of a run, which is JSON, into a pointer.
func DecodeStored(stored []byte, into any) error {
	payload, err := JSON(stored).Encode(false)
	if err != nil {
		return err
	}
	return Decode(payload, into, false, nil)
}
