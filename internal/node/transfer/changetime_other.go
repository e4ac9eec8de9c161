//go:build !linux && !darwin

package transfer

import (
	"io/fs"
	"time"
)

const hasChangeTime = false

// changeTime returns the ModTime of a file, because package os has nothing better here.
func changeTime(info fs.FileInfo) time.Time { return info.ModTime() }
