// Package door has the key to the methods and functions named Internal. Through them, a public package gives our
// internal packages what it does not promise to users.
package door

// A Key opens a door. Programs of users cannot name the type, so they cannot call what takes one.
type Key struct{ _ struct{} }
