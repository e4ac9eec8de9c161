package registrar

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

const hintRestore = "stop the cluster, and give its --state-dir; a server has ~/.local/state/tandem/server, or /var/lib/tandem/server under systemd"

// The values of --only.
const (
	onlyHistory = "history"
	onlyKeys    = "keys"
)

// A restoreTarget says where a backup goes. With neither a directory nor a database, it is only checked.
type restoreTarget struct {
	dir      string
	database *postgres.Address
	only     string
	replace  bool
}

// restored says what a restore has done.
type restored struct {
	store.Backup
	hasHistory, hasKeys   bool   // The target has got these parts.
	keptHistory, keptKeys string // Where the earlier ones are now, if there were any.
}

func restoreCommand() *cobra.Command {
	var to restoreTarget
	var check bool
	cmd := &cobra.Command{
		Use:   "restore FILE --state-dir DIR",
		Short: "Restore the history of a stopped registrar",
		Long: `Restore the history of a stopped registrar. FILE is from "tandem backup", or
is a copy of history.db that was made while its registrar was stopped. With -
it is read from standard input. Nothing changes unless FILE is whole.

If FILE has keys, the directory gets them, unless it has those of that cluster.
A server in a new directory never contacts the servers of the backup.

With --database the history goes into PostgreSQL, while all registrars are
stopped. Queued runs are on hold afterwards, because they may have run since.

Runs, ends, cancels and idempotency keys from after the backup are missing,
unless another registrar still has them. Work that is started again with such a
key runs a second time, and so do such jobs of a batch that is repeated.`,
		Example: `  tandem restore history.backup --check
  tandem restore history.backup --state-dir /var/lib/tandem/registrar
  tandem restore history.backup --database-file /etc/tandem/database`,
		Args: cli.Args("FILE"),
	}
	cmd.Flags().StringVar(&to.dir, "state-dir", "", "the --state-dir of the server, local cluster or registrar")
	cmd.Flags().BoolVar(&to.replace, "replace", false, "if the directory or the database has a history or other keys, rename them and restore in their place")
	cmd.Flags().StringVar(&to.only, "only", "", "restore only this `part` of FILE: history or keys")
	cmd.Flags().BoolVar(&check, "check", false, "only check that FILE is whole")
	database := AddDatabaseFlags(cmd)
	a := &asker{cmd: cmd, out: cli.AddOutput(cmd)}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if hasTarget := check || to.dir != ""; !hasTarget || database.areGiven() { // A variable is only a default.
			var err error
			if to.database, err = database.Address(); err != nil {
				return err
			}
		}
		if !exactlyOne(check, to.dir != "", to.database != nil) || check && to.replace {
			return cli.Errorf(cli.Usage, cli.IfTandem(hintRestore, "usage: registrar "+cmd.Use+", or: tandem restore FILE --check"), "give either --state-dir or --check, or else --database")
		}
		if !slices.Contains([]string{"", onlyHistory, onlyKeys}, to.only) {
			return cli.Errorf(cli.Usage, "give history or keys", "--only %q: a backup has no such part", to.only)
		}
		if to.only == onlyKeys && to.dir == "" {
			return cli.Errorf(cli.Usage, "a server has its keys in its state directory, also with a database", "--only keys needs --state-dir")
		}
		return a.restoreFile(args[0], to)
	}
	return cmd
}

// exactlyOne reports whether one of the choices is true, and no more.
func exactlyOne(choices ...bool) bool {
	first := slices.Index(choices, true)
	return first >= 0 && !slices.Contains(choices[first+1:], true)
}

// restoreFile restores a file into a directory or a database. With neither, it only checks the file.
func (a *asker) restoreFile(name string, to restoreTarget) error {
	ctx := a.cmd.Context()
	in, err := openBackup(name, a.cmd.InOrStdin())
	if err != nil {
		return err
	}
	defer in.Close() //nolint:errcheck // It is only read.
	var r restored
	switch {
	case to.database != nil:
		source := func(yield func(*store.Entry) error) (store.Backup, error) { return store.Read(ctx, in, yield) }
		if r.Backup, r.keptHistory, err = postgres.Restore(ctx, to.database, source, to.replace); r.keptHistory != "" {
			r.keptHistory = "the table " + r.keptHistory
		}
		r.hasHistory = true
	case to.dir != "":
		r, err = restoreDir(ctx, in, to)
	default:
		r.Backup, err = store.Check(ctx, in)
	}
	if err != nil {
		return explainRestore(name, err)
	}
	if err := a.showBackup(a.cmd.OutOrStdout(), name, r.Backup); err != nil {
		return err
	}
	if len(r.Keys) > 0 && to.only != onlyHistory {
		a.remarkOnKeys(name, to, r)
	}
	if !r.hasHistory {
		return nil
	}
	if r.keptHistory != "" {
		a.remark("the earlier history is now %s", r.keptHistory)
	}
	a.remark("runs, ends, cancels and idempotency keys from after the backup are missing, unless another registrar has them; " +
		"work that is started again with such a key runs a second time")
	a.remarkOnHold()
	return nil
}

// remarkOnKeys says what has become of the keys in the file name.
func (a *asker) remarkOnKeys(name string, to restoreTarget, r restored) {
	if r.keptKeys != "" {
		a.remark("the earlier keys are now %s", r.keptKeys)
	}
	switch {
	case r.hasKeys:
		a.remark("%s", cli.Named("tokens that were revoked and machines that were removed after the backup are valid again, and later ones are unknown; "+
			"check them with: tandem token list; and: tandem machines"))
		a.remark("%s", cli.Named("start the server, with its other flags: tandem server --state-dir "+cli.Quote(to.dir)))
	case to.database != nil:
		a.remark("%s", cli.Named("give each new server the keys with: tandem restore "+cli.Quote(name)+" --only keys --state-dir DIR"))
	case to.dir != "":
		a.remark("the keys, tokens and machines in %s stay, because they are of the same cluster, and may be newer", enroll.KeysIn(to.dir))
	}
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
		return cli.Errorf(cli.Failed, "stop that server or registrar first", "%w", err)
	case errors.Is(err, postgres.ErrInUse):
		return cli.Errorf(cli.Failed, "stop all registrars first", "%w", err)
	case errors.Is(err, postgres.ErrHasHistory):
		return cli.Errorf(cli.Failed, "it may be newer than the backup; tandem restore --replace sets it aside, and restores in its place", "%w", err)
	case errors.Is(err, errNoKeys):
		return cli.Errorf(cli.Failed, `use a file from "tandem backup --with-keys", or copy keys/ from another server`, "%s cannot be restored: %w", name, err)
	case errors.Is(err, errHasKeys):
		return cli.Errorf(cli.Failed, "--replace renames them, and restores those of the backup; --only history leaves them alone", "%w", err)
	case errors.Is(err, errHasHistory):
		return cli.Errorf(cli.Failed, "it may be newer than the backup; --replace renames it, and restores in its place", "%w", err)
	}
	return fmt.Errorf("restore %s: %w", name, err)
}
