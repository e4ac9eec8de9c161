package topic

import (
	"bufio"
	"bytes"
	"reflect"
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
