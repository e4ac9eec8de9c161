package remote

import (
	"errors"
	"io"
	"os"
	"runtime"
)

// isEmptyInput reports whether stdin is nil, the null device or an empty file. Work with such input can be retried.
func isEmptyInput(stdin io.Reader) bool {
	f, isFile := stdin.(*os.File)
	if !isFile {
		return stdin == nil
	}
	info, err := f.Stat()
	if err != nil {
		return false
	}
	if info.Mode().IsRegular() { // The files in /proc have content, but no size.
		_, err := f.ReadAt(make([]byte, 1), 0)
		return errors.Is(err, io.EOF)
	}
	null, err := os.Stat(os.DevNull)
	return err == nil && runtime.GOOS != "windows" && os.SameFile(info, null) // On Windows, devices have no identity.
}
