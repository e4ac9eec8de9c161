package value

// An output receives the result of a conversion between JSON and CBOR. It keeps up to limit bytes, and only counts
// the rest.
type output struct {
	data        []byte
	size, limit int
}

// convert returns the output of write. If the output is long, write runs a second time with a buffer of the exact
// size, because a growing buffer needs several times the memory.
func convert(write func(*output) error) ([]byte, error) {
	out := &output{data: make([]byte, 0, 64), limit: maxSmall}
	err := write(out)
	if err == nil && out.size > out.limit {
		*out = output{data: make([]byte, 0, out.size), limit: out.size}
		err = write(out)
	}
	if err != nil {
		return nil, err
	}
	return out.data, nil
}

func (o *output) write(b []byte) {
	if o.size += len(b); o.size <= o.limit {
		o.data = append(o.data, b...)
	}
}

func (o *output) byte(b byte) { o.write([]byte{b}) }
