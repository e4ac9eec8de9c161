//go:build linux

package manual

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// These flags make builds much faster, and do not change what a program does.
const (
	withoutSymbols = "-ldflags=-s"
	collectLess    = "-toolexec=env GOGC=400" // It applies only to the compiler and the linker.
)

// goEnv lets the go command on the machines work without a network, from the caches of this one.
func goEnv(t *testing.T) []string {
	t.Helper()
	// With an empty cache, this would take longer than a command of a page may.
	build := exec.CommandContext(t.Context(), "go", "build", "../../clustertest", "../../server", "../../service", "go.opentelemetry.io/otel/exporters/stdout/stdouttrace")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the library: %v\n%s", err, out)
	}
	out, err := exec.CommandContext(t.Context(), "go", "env", "GOCACHE", "GOMODCACHE", "GOFLAGS", "CGO_ENABLED").Output()
	if err != nil {
		t.Fatalf("go env: %v", err)
	}
	v := strings.Split(string(out), "\n")
	flags := fmt.Sprintf("-vet=off %s '%s' %s", withoutSymbols, collectLess, v[2])
	return []string{"GOCACHE=" + v[0], "GOMODCACHE=" + v[1], "GOFLAGS=" + flags, "CGO_ENABLED=" + v[3], "GOPROXY=off", "GOSUMDB=off"}
}

var isFailedDownload = regexp.MustCompile(`GOPROXY=off|Get "http|reading http`).Match

// fetchModules runs go mod tidy in a module that uses the clone at root, so that the cache has all that this command
// needs on the machines. That is more than a build needs: also the modules for other systems, and for the tests of
// dependencies. fetchModules returns an error if it cannot download them, and fails the test for any other fault.
func fetchModules(t *testing.T, root string) error {
	t.Helper()
	const module = "github.com/tandem-actors/tandem"
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":   fmt.Sprintf("module page\ngo 1.26.0\nreplace %s => %q\n", module, root),
		"go.sum":   read(t, "go.sum"),
		"page.go":  fmt.Sprintf("package main\nimport _ %q\nimport _ %q\n", module+"/clustertest", module+"/server"),
		"trace.go": read(t, "examples/peers/trace.go"),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, "go", "-C", dir, "mod", "tidy").CombinedOutput()
	if err == nil {
		return nil
	}
	isOffline := ctx.Err() != nil || isFailedDownload(out)
	if !isOffline || os.Getenv("TANDEM_TEST_CI") != "" { // CI must not skip the pages.
		t.Fatalf("go mod tidy in a module that imports Tandem: %v\n%s", err, out)
	}
	return fmt.Errorf("go mod tidy cannot download its modules: %w\n%.2000s", err, out)
}
