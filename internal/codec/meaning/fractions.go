package meaning

import (
	"encoding/binary"
	"errors"
)

// Up to release 0.6, Go wrote a whole float as 10, and its services refuse 10.0 for an integer. Any node may take a run.
// So the queue keeps an argument from Go as those releases wrote it, and the places of the fractions beside it.

const fraction = ".0"

// WithFractions returns cut with the fractions of its whole floats. places has the distances between those, as varints.
func WithFractions(cut, places []byte) ([]byte, error) {
	if len(places) == 0 {
		return cut, nil
	}
	arg := make([]byte, 0, len(cut)+len(places)*len(fraction))
	for len(places) > 0 {
		distance, size := binary.Uvarint(places)
		if size <= 0 || distance > uint64(len(cut)) {
			return nil, errors.New("a fraction lies outside the argument")
		}
		arg = append(append(arg, cut[:distance]...), fraction...)
		cut, places = cut[distance:], places[size:]
	}
	return append(arg, cut...), nil
}
