//go:build !unix

package statedir

import "os"

func tryLock(*os.File) bool { return true }
