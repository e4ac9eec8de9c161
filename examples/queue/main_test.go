package main

import "testing"

// main ends the process after any error. Its second start finds the state of the first.
func TestQueue_runsTwiceInOneDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	main()
	main()
}
