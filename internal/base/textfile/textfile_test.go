package textfile

import "testing"

var decoded = map[string]string{
	"":                         "",
	"é\r\n":                    "é\r\n",
	"\xe9\x00":                 "\xe9\x00",
	"\xef\xbb\xbf":             "",
	"\xef\xbb\xbfé\xe9":        "é\xe9",
	"\xff\xfe\xe9\x00\n\x00":   "é\n",
	"\xfe\xff\xd8\x3d\xde\x00": "😀",
	"\xff\xfea\x00b":           "a\uFFFD",
	"\xff\xfe\x00\xd8a\x00":    "\uFFFDa",
}

func TestDecode(t *testing.T) {
	t.Parallel()
	for data, want := range decoded {
		if got := Decode([]byte(data)); got != want {
			t.Errorf("%q is %q, want %q", data, got, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for data := range decoded {
		f.Add([]byte(data))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		Decode(data) // No input makes it panic.
		if got := Decode(append([]byte("\uFEFF"), data...)); got != string(data) {
			t.Errorf("%q after a mark is %q", data, got)
		}
	})
}
