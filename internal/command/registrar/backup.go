package registrar

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/cli/asking"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

// standardStream is the name of the file that stands for standard input or output.
const standardStream = "-"

const staleHint = "try again soon, or ask another one with --registrar; --allow-stale saves what this one has"

// errLostRecords refuses a backup during which the registrar has found damage.
var errLostRecords = errors.New("the backup lacks records")

func backupCommand() *cobra.Command {
	var options httpapi.BackupOptions
	cmd := &cobra.Command{
		Use:   "backup FILE",
		Short: "Save the history of a running registrar",
		Long: `Save the history of a running registrar: its runs with their arguments and
results, its cancels, and its idempotency keys. One registrar has all of it.

With --with-keys, FILE alone restores a cluster on new machines. Whoever can
read such a file has full control of the cluster.

FILE is replaced only by a backup that is whole. Only its owner can read it.
With - the backup goes to standard output, and only exit code 0 says that it
is whole. "tandem restore" reads it.

If the cluster has keys, this needs a token with the scope admin. Without keys,
it works only on the host of the registrar.`,
		Example: `  tandem backup history.backup
  tandem backup cluster.backup --with-keys
  kubectl exec tandem-registrar-0 -- tandem backup - > history.backup`,
		Args: cli.Args("FILE"),
	}
	cmd.Flags().BoolVar(&options.Stale, "allow-stale", false, "also back up a registrar that is not ready, or may lack records of the others")
	cmd.Flags().BoolVar(&options.WithKeys, "with-keys", false, "also save the keys, tokens and machines of a cluster of servers")
	a := &asker{cmd: cmd}
	a.bearer, a.out = asking.AddFlags(cmd, &a.addrs, &a.timeout, 30*time.Second), cli.AddOutput(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		path, err := backupTarget(args[0], cmd.OutOrStdout())
		if err != nil {
			return err
		}
		c, err := a.client()
		if err != nil {
			return err
		}
		defer c.Close()
		body, err := c.Backup(cmd.Context(), options, a.timeout)
		if err != nil {
			return explainBackup(err)
		}
		defer body.Close() //nolint:errcheck // It is only read.
		var b store.Backup
		accept := func(read store.Backup, err error) error {
			b = read
			return cmp.Or(err, checkWanted(b, options))
		}
		report := cmd.OutOrStdout()
		if path == standardStream {
			if options.WithKeys {
				a.makePrivate(report)
			}
			err = accept(store.CheckBackup(io.TeeReader(body, report)))
			report = cmd.ErrOrStderr()
		} else {
			err = statedir.ReplaceWith(path, 0o600, func(f *os.File) error { return accept(save(f, body)) })
		}
		if errors.Is(err, errLostRecords) {
			return cli.Errorf(cli.Degraded, staleHint, "%w: %s", errLostRecords, b.Doubt)
		}
		if err != nil {
			return cli.WithHint(fmt.Errorf("back up: %w", err), "no backup was made; the log of the registrar may say more")
		}
		return a.showBackup(report, args[0], b)
	}
	return cmd
}

// checkWanted returns an error if a whole backup lacks something that the user has asked for.
func checkWanted(b store.Backup, options httpapi.BackupOptions) error {
	switch {
	case b.Lost > 0 && !options.Stale:
		return errLostRecords
	case options.WithKeys && len(b.Keys) == 0:
		return errNoKeys
	}
	return nil
}

// makePrivate lets only its owner read w, if that is a file, which a shell has created with its own mode.
func (a *asker) makePrivate(w io.Writer) {
	f, ok := w.(*os.File)
	if !ok {
		return
	}
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() && f.Chmod(0o600) != nil {
		a.warn("the file gets all keys of the cluster, but keeps the mode %v", info.Mode())
	}
}

// backupTarget returns the path to which a backup may be written. It refuses to replace anything but a backup.
func backupTarget(name string, stdout io.Writer) (string, error) {
	if name == standardStream {
		if f, ok := stdout.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
			return "", cli.Errorf(cli.Usage, "redirect it to a file; give kubectl exec and docker exec no -t", "standard output is a terminal")
		}
		return name, nil
	}
	info, err := os.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if _, err := os.Stat(filepath.Dir(name)); err != nil || name == "" {
			return "", cli.Errorf(cli.Usage, "name a file in a directory that exists", "cannot create %q", name)
		}
		return name, nil
	case err != nil:
		return "", err
	case !info.Mode().IsRegular():
		return "", cli.Errorf(cli.Usage, "name a file, or - for standard output", "%s is not a regular file", name)
	}
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if info.Size() > 0 && !store.IsBackup(bufio.NewReader(f)) {
		return "", cli.Errorf(cli.Usage, "choose another name, or remove that file", "%s exists, and is not a backup", name)
	}
	return filepath.EvalSymlinks(name)
}

// save copies a backup into f, and checks what f then has.
func save(f *os.File, from io.Reader) (store.Backup, error) {
	n, err := io.Copy(f, from)
	if err != nil {
		return store.Backup{}, err
	}
	return store.CheckBackup(io.NewSectionReader(f, 0, n))
}

// explainBackup gives the error of a request for a backup an exit code and a hint.
func explainBackup(err error) error {
	if refusal, ok := errors.AsType[*httpapi.StatusError](err); ok && refusal.Type == "urn:tandem:stale" {
		return cli.Errorf(cli.Degraded, staleHint, "%w", err)
	}
	return asking.Explain(err)
}

// showBackup prints what a backup has, and a note if its registrar had a problem.
func (a *asker) showBackup(w io.Writer, file string, b store.Backup) error {
	if b.Doubt != "" {
		a.warn("the backup may lack records: %s", b.Doubt)
	}
	if len(b.Keys) > 0 {
		a.remark("the backup has all keys of the cluster, so keep it secret")
	}
	return a.out.Print(w, backupResult{cli.API, file, b.Registrar, b.Realm, b.Began.UTC(), b.Entries, b.Doubt, len(b.Keys) > 0})
}

// A backupResult is the output of the commands backup and restore.
type backupResult struct {
	API       string    `json:"api"`
	File      string    `json:"file"`
	Registrar string    `json:"registrar,omitempty"` // These three are absent for a copy of history.db.
	Realm     string    `json:"realm,omitempty"`
	Time      time.Time `json:"time,omitzero"`
	Records   int       `json:"records"`
	Doubt     string    `json:"doubt,omitempty"`
	HasKeys   bool      `json:"keys,omitempty"`
}

// Table describes the backup.
func (b backupResult) Table() cli.Table {
	when := "unknown"
	if !b.Time.IsZero() {
		when = b.Time.Format(time.RFC3339)
	}
	return cli.Table{
		Header: []string{"FILE", "REGISTRAR", "REALM", "TIME", "RECORDS"},
		Rows:   [][]string{{b.File, cmp.Or(b.Registrar, "unknown"), cmp.Or(b.Realm, "unknown"), when, strconv.Itoa(b.Records)}},
	}
}

// Names returns the name of the file.
func (b backupResult) Names() iter.Seq[string] { return cli.One(b.File) }
