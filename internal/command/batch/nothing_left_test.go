package batch

import (
	"bytes"
	"errors"
	"io"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/command/transfer"
	"github.com/tandem-actors/tandem/internal/gateway/client"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

func TestRun_B8_failsIfNothingIsLeft(t *testing.T) {
	t.Parallel()
	sent := filepath.Join(t.TempDir(), "sent")
	if err := os.WriteFile(sent, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	detach := func(c *Config) { c.Job.Detach, c.Job.Unattended = true, runs.Forever }
	for name, c := range map[string]struct {
		change func(*Config)
		output whereabouts
		hasNew bool
		fails  bool
	}{
		"no files":                  {fails: true},
		"detached":                  {change: detach, fails: true},
		"only fetched files":        {change: func(c *Config) { c.Job.Fetch = []string{"result"} }, fails: true},
		"a sent file is gone":       {change: func(c *Config) { c.Job.Send = []string{sent + ".gone"} }, fails: true},
		"a sent file is unchanged":  {change: func(c *Config) { c.Job.Send = []string{sent} }},
		"a new line":                {change: detach, hasNew: true},
		"an output was not printed": {output: inLogs},
		"the outputs are asked for": {change: func(c *Config) { c.PrintSkipped = true }},
		"an empty list":             {change: func(c *Config) { c.Items = nil }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var out bytes.Buffer
			cfg := Config{Items: []Item{{Text: "a"}, {Text: "b"}}, Dir: t.TempDir(), Stdout: &out, Stderr: io.Discard}
			cfg.Job = remote.Job{Actor: "sh", Program: true, Args: []string{"{}"}}
			if c.change != nil {
				c.change(&cfg)
			}
			b := must.Get(New(cfg))
			done := b.tasks
			if c.hasNew {
				done = done[1:]
			}
			recordSuccesses(t, b, done, c.output)
			server := httptest.NewServer(new(fakeGateway))
			defer server.Close()
			_, err := b.Run(t.Context(), remote.Through(must.Get(client.New(server.URL, ""))))
			failure, isFailure := errors.AsType[*cli.Error](err)
			if !c.fails && err != nil {
				t.Errorf("the command ends with %v", err)
			}
			namesAgain := isFailure && strings.Contains(failure.Hint, "--again")
			if c.fails && (!namesAgain || out.Len() > 0) {
				t.Errorf("the command ends with %v, and prints %q", err, &out)
			}
		})
	}
}

// recordSuccesses leaves the logs of a command in which these jobs of b have succeeded.
func recordSuccesses(t *testing.T, b *Batch, done []task, output whereabouts) {
	t.Helper()
	files, p := must.Get(openResults(b.cfg.Dir, "")), &plan{Batch: b}
	for _, job := range done {
		s := success{output: output}
		if p.hasFiles() {
			_, inputs := transfer.NewChecker(transfer.NewFetchLog()).Changed(t.Context(), p.paths(job), transfer.Inputs{})
			s.inputs = &inputs
		}
		if err := errors.Join(os.WriteFile(b.logPath(job)+".out", []byte("output"), 0o600), files.recordSuccess(job.key, s)); err != nil {
			t.Fatal(err)
		}
	}
	if err := files.close(); err != nil {
		t.Fatal(err)
	}
}
