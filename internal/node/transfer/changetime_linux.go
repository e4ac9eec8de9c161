package transfer

import (
	"io/fs"
	"syscall"
	"time"
)

const hasChangeTime = true

// changeTime returns when a file was last written or renamed. Unlike its ModTime, no program can set that.
func changeTime(info fs.FileInfo) time.Time {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return time.Unix(s.Ctim.Unix())
	}
	return info.ModTime()
}
