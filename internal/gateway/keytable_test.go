package gateway

import (
	"errors"
	"testing"
	"time"
)

func TestKeyTable_theHourCountsFromTheEnd(t *testing.T) {
	t.Parallel()
	k, start := keyTable{Max: 9, MaxBytes: 9}, time.Now()
	long, short := ownedKey{Text: "long"}, ownedKey{Text: "short"}
	want := func(id ownedKey, after time.Duration, isKept bool, failure error) {
		t.Helper()
		if a, err := k.Begin(id, [][32]byte{{}}, start.Add(after)); (a != nil) != isKept || !errors.Is(err, failure) {
			t.Fatalf("Begin(%s) after %v = %v, %v; want an answer: %t, %v", id.Text, after, a, err, isKept, failure)
		}
	}
	want(long, 0, false, nil)
	want(long, 2*keyTTL, false, errKeyRunning)
	want(short, 2*keyTTL, false, nil)
	k.End(short, new(answer), 1, start.Add(2*keyTTL))
	k.End(long, new(answer), 1, start.Add(3*keyTTL))
	want(short, 3*keyTTL, false, nil)
	want(long, 4*keyTTL-1, true, nil)
	want(long, 4*keyTTL, false, nil)
}
