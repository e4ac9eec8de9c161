package main

import (
	"os"
	"testing"
)

// main ends the process after any error. Its second start finds the state of the first.
func TestQueue_runsTwiceInOneDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	out, err := os.Create("output")
	check(err)
	defer out.Close()
	stdout := os.Stdout
	os.Stdout = out
	main()
	main()
	os.Stdout = stdout
	if got, err := os.ReadFile(out.Name()); string(got) != "3 words\n3 words\n" {
		t.Errorf("it prints %q, %v", got, err)
	}
}
