// Package checks has the tests of the repository as a whole. They check which package may import which, what the
// public packages export, where goroutines start, and that the manual agrees with the code.
package checks
