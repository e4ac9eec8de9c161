package main

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
)

// These are the parts of sync/mutex.go that yielding edits, and the function that it adds.
const (
	imports = "import (\n"
	lock    = "\tm.mu.Lock()\n"

	mayYield = `
func mayYield() {
	if runtime_randn(16) > 0 {
		return
	}
	for range 1 + runtime_randn(4) {
		runtime.Gosched()
	}
}
`
)

// yielding returns the source of sync/mutex.go with a Lock that sometimes yields before and after it takes the mutex.
// Unlock must not yield, because package sync calls it while the goroutine is pinned to its processor.
func yielding(source string) (string, error) {
	if strings.Count(source, imports) != 1 || strings.Count(source, lock) != 1 {
		return "", errors.New("sync/mutex.go is not as this program knows it")
	}
	source = strings.Replace(source, imports, imports+"\t\"runtime\"\n", 1)
	source = strings.Replace(source, lock, "\tmayYield()\n"+lock+"\tmayYield()\n", 1)
	return source + mayYield, nil
}

// overlay writes to dir what go build needs to use a yielding sync.Mutex, and
// returns the value of its flag -overlay.
func overlay(goroot, dir string) (string, error) {
	original := filepath.Join(goroot, "src", "sync", "mutex.go")
	source, err := os.ReadFile(original)
	if err != nil {
		return "", err
	}
	changed, err := yielding(string(source))
	if err != nil {
		return "", err
	}
	replacement := filepath.Join(dir, "mutex.go")
	list, err := json.Marshal(map[string]map[string]string{"Replace": {original: replacement}})
	if err != nil {
		return "", err
	}
	file := filepath.Join(dir, "overlay.json")
	return file, errors.Join(os.WriteFile(replacement, []byte(changed), 0o600), os.WriteFile(file, list, 0o600))
}
