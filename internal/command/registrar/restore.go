package registrar

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

const hintRestore = "stop the cluster, and give its --state-dir; a server has ~/.local/state/tandem/server, or /var/lib/tandem/server under systemd"

func restoreCommand() *cobra.Command {
	var dir string
	var replace, check bool
	cmd := &cobra.Command{
		Use:   "restore FILE --state-dir DIR",
		Short: "Restore the history of a stopped registrar",
		Long: `Restore the history of a stopped registrar. FILE is from "tandem backup", or
is a copy of history.db that was made while its registrar was stopped. With -
it is read from standard input. Nothing changes unless FILE is whole.

With --database it goes into PostgreSQL, while all registrars are stopped.
Queued runs are on hold afterwards, because they may have run since.

Runs, ends, cancels and idempotency keys from after the backup are missing,
unless another registrar still has them. Work that is started again with such a
key runs a second time, and so do such jobs of a batch that is repeated.`,
		Example: `  tandem restore history.backup --check
  tandem restore history.backup --state-dir /var/lib/tandem/registrar
  tandem restore history.backup --database-file /etc/tandem/database`,
		Args: cli.Args("FILE"),
	}
	cmd.Flags().StringVar(&dir, "state-dir", "", "the --state-dir of the "+cli.IfTandem("server, local cluster or ", "")+"registrar")
	cmd.Flags().BoolVar(&replace, "replace", false, "if the directory or the database has a history, rename it and restore in its place")
	cmd.Flags().BoolVar(&check, "check", false, "only check that FILE is whole")
	database := AddDatabaseFlags(cmd)
	a := &asker{cmd: cmd, out: cli.AddOutput(cmd)}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var address *postgres.Address
		if hasTarget := check || dir != ""; !hasTarget || database.areGiven() { // A variable is only a default.
			var err error
			if address, err = database.Address(); err != nil {
				return err
			}
		}
		if !exactlyOne(check, dir != "", address != nil) || check && replace {
			return cli.Errorf(cli.Usage, cli.IfTandem(hintRestore, "usage: registrar "+cmd.Use+", or: tandem restore FILE --check"), "give either --state-dir or --check, or else --database")
		}
		return a.restoreFile(args[0], dir, address, replace)
	}
	return cmd
}

// exactlyOne reports whether one of the choices is true, and no more.
func exactlyOne(choices ...bool) bool {
	first := slices.Index(choices, true)
	return first >= 0 && !slices.Contains(choices[first+1:], true)
}

// restoreFile restores a file into a directory or a database. With neither, it only checks the file.
func (a *asker) restoreFile(name, dir string, database *postgres.Address, replace bool) error {
	ctx := a.cmd.Context()
	in, err := openBackup(name, a.cmd.InOrStdin())
	if err != nil {
		return err
	}
	defer in.Close() //nolint:errcheck // It is only read.
	var b store.Backup
	var kept string
	switch {
	case database != nil:
		source := func(yield func(*store.Entry) error) (store.Backup, error) { return store.Read(ctx, in, yield) }
		if b, kept, err = postgres.Restore(ctx, database, source, replace); kept != "" {
			kept = "the table " + kept
		}
	case dir != "":
		b, kept, err = restore(ctx, in, dir, replace)
	default:
		b, err = store.Check(ctx, in)
	}
	if err != nil {
		return explainRestore(name, err)
	}
	if err := a.showBackup(a.cmd.OutOrStdout(), name, b); err != nil || database == nil && dir == "" {
		return err
	}
	if kept != "" {
		a.remark("the earlier history is now %s", kept)
	}
	a.remark("runs, ends, cancels and idempotency keys from after the backup are missing, unless another registrar has them; " +
		"work that is started again with such a key runs a second time")
	a.remarkOnHold()
	return nil
}

func openBackup(name string, stdin io.Reader) (io.ReadCloser, error) {
	if name == standardStream {
		return io.NopCloser(stdin), nil
	}
	switch info, err := os.Stat(name); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, cli.Errorf(cli.NotFound, `name a file from "tandem backup"`, "%s does not exist", name)
	case err == nil && info.IsDir():
		return nil, cli.Errorf(cli.Usage, `name a file from "tandem backup"`, "%s is a directory", name)
	}
	return os.Open(name)
}

// errHasHistory says that a state directory has a history already.
var errHasHistory = errors.New("it has a history already")

// restore makes the backup in the history of the state directory at path. If there was one, kept is its new name.
func restore(ctx context.Context, in io.Reader, path string, replace bool) (b store.Backup, kept string, err error) {
	dir, err := statedir.Open(path)
	if err != nil {
		return b, "", err
	}
	lock, err := dir.File(daemon.StateFile).Lock()
	if err != nil {
		return b, "", err
	}
	defer lock.Close() //nolint:errcheck // Nothing is written to it.
	target := filepath.Join(path, store.FileName)
	if _, err := os.Lstat(target); err == nil && !replace {
		return b, "", fmt.Errorf("state directory %s: %w", path, errHasHistory)
	} else if err == nil {
		kept = unusedName(target + ".replaced-" + time.Now().UTC().Format("20060102T150405Z"))
	} else if !errors.Is(err, fs.ErrNotExist) {
		return b, "", err
	}
	work := filepath.Join(path, ".restore") // A restore that was killed may have left it.
	if err := errors.Join(os.RemoveAll(work), os.Mkdir(work, 0o700)); err != nil {
		return b, "", err
	}
	defer os.RemoveAll(work) //nolint:errcheck // The next restore removes it.
	if b, err = store.Restore(ctx, in, work); err != nil {
		return b, "", err
	}
	return b, kept, dir.Install(filepath.Join(work, store.FileName), store.FileName, kept)
}

// unusedName returns path, with a number if it exists.
func unusedName(path string) string {
	for i, name := 2, path; ; i, name = i+1, fmt.Sprintf("%s-%d", path, i) {
		if _, err := os.Lstat(name); err != nil {
			return name
		}
	}
}

// explainRestore adds a hint to the error of restoring the file name.
func explainRestore(name string, err error) error {
	if name == standardStream {
		name = "standard input"
	}
	switch {
	case errors.As(err, new(*store.BadBackupError)):
		return cli.Errorf(cli.Failed, `no history was changed; use another file from "tandem backup"`, "%s cannot be restored: %w", name, err)
	case errors.Is(err, statedir.ErrInUse):
		return cli.Errorf(cli.Failed, "stop that "+cli.IfTandem("server or ", "")+"registrar first", "%w", err)
	case errors.Is(err, postgres.ErrInUse):
		return cli.Errorf(cli.Failed, "stop all registrars first", "%w", err)
	case errors.Is(err, postgres.ErrHasHistory):
		return cli.Errorf(cli.Failed, "it may be newer than the backup; tandem restore --replace sets it aside, and restores in its place", "%w", err)
	case errors.Is(err, errHasHistory):
		return cli.Errorf(cli.Failed, "it may be newer than the backup; --replace renames it, and restores in its place", "%w", err)
	}
	return fmt.Errorf("restore %s: %w", name, err)
}
