package node

import (
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/tandem-actors/tandem/internal/command/cli"
)

func (e *execution) addFileFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringArrayVarP(&e.env, "env", "e", nil, "give the program a variable, as `NAME=VALUE`, or as NAME for its value here; may be repeated (default: none)")
	f.StringVar(&e.job.Dir, "dir", "", "start the program in this `DIR`, below the one in which it would start (default: that one)")
	f.StringArrayVar(&e.job.Send, "send", nil, "copy a file or a directory at `PATH` to the job; may be repeated (default: none)")
	f.StringArrayVar(&e.job.Exclude, "exclude", nil, "do not send what matches `PATTERN`, like .git or '*.o'; may be repeated (default: none)")
	f.StringArrayVar(&e.job.Fetch, "fetch", nil, "copy what matches `PATTERN` back when the program has ended; may be repeated (default: none)")
	f.StringVar(&e.job.Into, "into", "", "the local `DIR` for --fetch (default: the current one)")
}

// parseFiles checks the flags of addFileFlags, and sets e.job.Env. Package remote checks the paths.
func (e *execution) parseFiles() (err error) {
	job := &e.job
	if job.Env, err = parseVariables(e.env); err != nil {
		return err
	}
	switch {
	case len(job.Exclude) > 0 && len(job.Send) == 0:
		return cli.Errorf(cli.Usage, "add --send PATH; flags for the program go after --", "--exclude is only for --send")
	case job.Into != "" && len(job.Fetch) == 0:
		return cli.Errorf(cli.Usage, "add --fetch PATTERN", "--into is only for --fetch")
	case !job.NeedsPool():
		return nil
	case e.json != "" || e.stdin == stdinJSON:
		return cli.Errorf(cli.Usage, "JSON is for endpoints; give a program arguments after --", "--env, --dir, --send and --fetch are only for programs")
	case len(job.Send)+len(job.Fetch) > 0 && job.IsTied:
		return cli.Errorf(cli.Usage, "leave out the flags that queue it, like --priority, --group and --retries, or have the program load and store its files", "a queued run cannot --send or --fetch, because the cluster keeps no files")
	case len(job.Fetch) > 0 && job.Unattended > 0:
		return cli.Errorf(cli.Usage, "leave out -d, --queue and --unattended, or have the program store its results", "a run cannot --fetch, because the cluster keeps no files")
	case len(job.Send) > 0 && e.isQueued():
		return cli.Errorf(cli.Usage, "without --each and the flags that queue it, like --queue, --group and --retries, -d waits for a worker and sends the files to it", "a queued run cannot --send, because the cluster keeps no files")
	}
	job.Program = true
	return nil
}

// isQueued reports whether the work waits in the queue of the cluster. The jobs of a detached batch always do.
func (e *execution) isQueued() bool { return e.job.Queue || e.job.Detach && e.each.list != "" }

// parseVariables reads the values of --env.
func parseVariables(texts []string) (map[string]string, error) {
	env := make(map[string]string, len(texts))
	for _, text := range texts {
		name, value, ok := strings.Cut(text, "=")
		if !ok {
			value, ok = os.LookupEnv(name)
		}
		switch {
		case name == "" || !ok:
			return nil, cli.Errorf(cli.Usage, "write it like --env NAME=VALUE", "--env %.100q: no such variable is set here", text)
		case !utf8.ValidString(name + value):
			return nil, cli.Errorf(cli.Usage, "send the value as a file", "--env %.100q: not valid UTF-8", name)
		}
		env[name] = value
	}
	return env, nil
}

// terminalOrNil returns w if it is a terminal on which a line can be redrawn.
func terminalOrNil(w io.Writer) io.Writer {
	if f, ok := w.(*os.File); ok && term.IsTerminal(int(f.Fd())) && os.Getenv("TERM") != "dumb" {
		return w
	}
	return nil
}
