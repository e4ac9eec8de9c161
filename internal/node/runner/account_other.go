//go:build !unix

package runner

// completeAccount does nothing, because every process here has an account.
func completeAccount() error { return nil }
