// Package guest tests that Tandem changes nothing that belongs to a user's program. The files in testdata/program combine
// into programs with and without Tandem, and each prints the state of its process.
package guest
