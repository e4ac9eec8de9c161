package topic

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"reflect"
	"slices"
	"testing"
)

func FuzzRecord(f *testing.F) {
	f.Add([]byte{4, 1, 2, 3, 4, 5, 2, 'h', 'i'})
	f.Add([]byte{4, 1, 2, 3, 4, 5, 0xff, 0xff, 0xff, 0xff, 0x7f})
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := readRecord(bufio.NewReader(bytes.NewReader(data)), maxKey)
		if err != nil || r.isTooLarge {
			return
		}
		var wire bytes.Buffer
		if err := writeRecords(bufio.NewWriter(&wire), []record{r}); err != nil {
			t.Fatal(err)
		}
		if again, err := readRecord(bufio.NewReader(&wire), maxKey); err != nil || !reflect.DeepEqual(again, r) {
			t.Errorf("%+v has become %+v: %v", r, again, err)
		}
	})
}

func TestReadRecord_refusesAnAgeOrSizeThatWouldBeNegative(t *testing.T) {
	t.Parallel()
	huge := binary.AppendUvarint(nil, math.MaxInt64+1)
	for _, data := range [][]byte{slices.Concat([]byte{4, 1, 2}, huge, []byte{4, 5, 0}), slices.Concat([]byte{4, 1, 2, 3, 4, 5}, huge)} {
		if r, err := readRecord(bufio.NewReader(bytes.NewReader(data)), maxKey); !errors.Is(err, errMalformed) {
			t.Errorf("%v was read as %+v, %v", data, r, err)
		}
	}
}
