package idtext

import "testing"

func TestEndsWith_ignoresCaseAndHyphens(t *testing.T) {
	t.Parallel()
	id := [16]byte{0: 0x12, 13: 0xab, 14: 0xcd, 15: 0xef}
	for text, want := range map[string]bool{
		"abcdef": true, "BC-DEF": true, "12000000-0000-0000-0000-000000abcdef": true, "abcd": false, "1200": false,
		"012000000-0000-0000-0000-000000abcdef": false,
	} {
		if got := EndsWith(id, text); got != want {
			t.Errorf("EndsWith(%x, %q) = %v, want %v", id, text, got, want)
		}
	}
}
