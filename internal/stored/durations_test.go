package stored

import (
	"mime"
	"testing"
)

func FuzzHasDurations_takesOnlyWhatAContentTypeCanCarry(f *testing.F) {
	for _, text := range []string{"", "wait", "a;b=c", `"`, "a,b", "a+b", "é \t~*!.%_-"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		const own = "go-durations~.a%2Eb%20.*.!~.wait" // As release 0.7.0 has stored it.
		if !HasDurations(own) {
			t.Errorf("the format %q is not known", own)
		}
		for _, format := range []string{own, formatGoDurations + beforePlace + text} {
			_, got, err := mime.ParseMediaType("application/json; format=" + format)
			if HasDurations(format) && got["format"] != format {
				t.Errorf("the format %q arrives as %q, %v", format, got["format"], err)
			}
		}
	})
}
