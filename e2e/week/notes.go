//go:build unix

package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

var process = os.Getenv("WEEK_PROCESS")

// note appends a line about a job to the ledger.
func note(event, run, detail string) { appendLine("ledger", event, process, run, cmp.Or(detail, "-")) }

// record appends a line to the diary. week_diary_test.go lists its events.
func record(event, name string, number int) { life{name: name}.record(event, number) }

func (l life) record(event string, number int) {
	appendLine("diary", time.Now().UnixMilli(), event, process, l.name, l.fence, number)
}

// appendLine makes one write. That is atomic, so the lines of all processes are in the order of time.
func appendLine(file string, fields ...any) {
	f, err := os.OpenFile(filepath.Join(os.Getenv("WEEK_DIR"), file), os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		_, err = fmt.Fprintln(f, fields...)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		panic(err)
	}
}
