package transport

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestKeptAnswers_lastUntilFetchedOrAbandoned(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var k keptAnswers
		k.add("fetched", []byte("abc"))
		k.add("abandoned", []byte("abd"))
		most := make([]byte, maxKept)
		if k.add("large", most) {
			t.Error("more than maxKept bytes are kept")
		}
		var got []byte
		for i := range 3 {
			time.Sleep(keepPieces - time.Second)
			got = append(got, k.piece("fetched", span{0, i, i + 1, 3}.encode(nil))...)
		}
		got = append(got, k.piece("abandoned", span{0, 0, 3, 3}.encode(nil))...)
		if isEmpty := k.add("large", most); string(got) != "abc" || !isEmpty {
			t.Errorf("got %q, and all is freed: %v; want abc and true", got, isEmpty)
		}
	})
}

func TestKeptAnswers_shareEqualData(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var k keptAnswers
		data := []byte("abc")
		k.add("first", data)
		k.add("second", data)
		if k.bytes != len(data) {
			t.Errorf("two equal answers take %d bytes", k.bytes)
		}
		whole := span{0, 0, 3, 3}.encode(nil)
		if got := string(k.piece("first", whole)) + string(k.piece("second", whole)); got != "abcabc" || k.bytes != 0 {
			t.Errorf("got %q, and %d bytes are left", got, k.bytes)
		}
	})
}
