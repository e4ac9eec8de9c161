//go:build unix

package transfer

import (
	"errors"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/job/archive"
	"github.com/tandem-actors/tandem/internal/testkit/cases"
)

// This test changes the working directory, so it cannot run in parallel.
func TestFetch_sharedCases(t *testing.T) {
	for _, c := range cases.Read(t, "../../../clients/testdata/fetch.txt") {
		t.Run(c["name"], func(t *testing.T) {
			top := t.TempDir()
			cases.Shell(t, top, "mkdir here; cd here; "+c["before"])
			t.Chdir(filepath.Join(top, "here"))
			times, _ := strconv.Atoi(c["times"])
			for range max(times, 1) {
				j := runCase(t, c)
				cases.Shell(t, ".", c["meanwhile"])
				fetched, err := j.Fetch(t.Context(), &j.results)
				if got := outcome(fetched, err); got != c["outcome"] {
					t.Errorf("got %s (%+v, %v), want %s", got, fetched, err, c["outcome"])
				}
			}
			leaves(t, c["files"])
			cases.Shell(t, ".", c["check"])
		})
	}
}

func runCase(t *testing.T, c cases.Case) *job {
	t.Helper()
	var flags []string
	for _, name := range []string{"send", "fetch", "into"} {
		for text := range strings.FieldsSeq(c[name]) {
			flags = append(flags, name+"="+text)
		}
	}
	if c["archive"] == "" {
		return run(t, nil, 0, strings.Join(flags, " "), c["job"])
	}
	j := open(t, nil, 0, strings.Join(flags, " "))
	j.results.Write(cases.Shell(t, t.TempDir(), c["archive"]))
	return j
}

func outcome(f Fetched, err error) string {
	switch {
	case errors.As(err, new(*archive.BadError)):
		return "refused"
	case err != nil:
		return "error"
	case f.Conflict != nil:
		return "conflict"
	case len(f.Missing) > 0:
		return "missing"
	case len(f.Warnings) > 0:
		return "warning"
	}
	return "ok"
}
