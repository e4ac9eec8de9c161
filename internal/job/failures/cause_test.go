package failures

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestErrorLine_saysWhyAProgramHasFailed(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ stdout, stderr, want string }{
		{"done\n", "", ""},
		{"1 of 2\nerror: disk full\n2 of 2\n", "", "error: disk full"},
		{"0 errors\n", "out of memory\n\n", "out of memory"},
		{"", "Traceback (most recent call last):\n  File \"a.py\"\n    raise ValueError(x)\nValueError: empty\n", "ValueError: empty"},
		{"", "TypeError: x is no function\n    at fail (a.js:1)\n\nNode.js v20.1.0\n", "TypeError: x is no function"},
		{"", "panic: oh\n\ngoroutine 1 [running]:\nmain.main()\n\t/a.go:3\nexit status 2\n", "panic: oh"},
		{"", "10%\r20%\r\x1b[31mInvalid data found\x1b[0m\r\nConversion failed!\n", "Invalid data found"},
	} {
		output := []journal.RunFrame{{Kind: byte(runs.Stdout), Data: []byte(tt.stdout)}, {Kind: byte(runs.Stderr), Data: []byte(tt.stderr)}}
		if got := errorLine(output); got != tt.want {
			t.Errorf("for %q and %q: got %q, want %q", tt.stdout, tt.stderr, got, tt.want)
		}
	}
}

func TestWithoutFiles_keepsOtherArguments(t *testing.T) {
	t.Parallel()
	if got, want := withoutFiles("cat: a b.txt: timeout", []byte(`{"args": ["timeout", ".", "a b.txt"]}`)), "cat: <path>: timeout"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
