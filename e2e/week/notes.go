//go:build unix

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

var process = os.Getenv("WEEK_PROCESS")

// record appends a line to the diary. week_diary_test.go lists its events.
func record(event, name string, number int) { life{name: name}.record(event, number) }

// record makes one write. That is atomic, so the lines of all processes are in the order of time.
func (l life) record(event string, number int) {
	f, err := os.OpenFile(filepath.Join(os.Getenv("WEEK_DIR"), "diary"), os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		_, err = fmt.Fprintln(f, time.Now().UnixMilli(), event, process, l.name, l.fence, number)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		panic(err)
	}
}
