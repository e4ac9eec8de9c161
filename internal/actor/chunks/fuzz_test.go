package chunks

import (
	"testing"
)

// Each three bytes are a message: its kind, the number of its value, and a size.
func FuzzArrivals_keepTheirLimit(f *testing.F) {
	f.Add([]byte{0, 1, 9, 1, 1, 4, 1, 1, 5, 2, 1, 0, 0, 2, 9, 3, 2, 0, 0, 3, 200, 1, 3, 200, 2, 3, 0})
	f.Fuzz(func(t *testing.T, script []byte) {
		const limit = 100
		a := NewArrivals(limit)
		var from Source
		for ; len(script) >= 3; script = script[3:] {
			number, size := uint64(script[1]%4), uint64(script[2])
			switch script[0] % 4 {
			case 0:
				a.Announce(from, number, size)
			case 1:
				a.Part(from, number, make([]byte, size))
			case 2:
				if got, _ := a.Claim(from); len(got) > limit {
					t.Fatalf("a value of %d bytes has arrived", len(got))
				}
			default:
				a.Withdraw(from, number)
			}
			if r, ok := a.Next(); ok {
				a.Begin(r, make([]byte, r.Size()))
			}
		}
		a.Lose(from.Node)
		if a.Len() != 0 {
			t.Errorf("%d values outlast their link", a.Len())
		}
	})
}
