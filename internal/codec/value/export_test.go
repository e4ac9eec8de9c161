package value

// Mark begins each payload that is not raw bytes.
const Mark = mark

// CBOR returns j in CBOR, without a mark.
func (j JSON) CBOR() ([]byte, error) {
	return fromJSON(j.OrNull().Unmarked(), false)
}
