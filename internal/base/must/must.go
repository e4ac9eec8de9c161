// Package must unwraps the results of calls that only a bug can make fail, such as encoding one of our own types.
package must

// Get returns v. It panics if err is not nil.
func Get[T any](v T, err error) T {
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return v
}
