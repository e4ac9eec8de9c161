package registrar

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// movedName is the name of a history that is in a database. No registrar opens it.
const movedName = store.FileName + ".moved"

// remarkOnHold says what to do after a restore.
func (a *asker) remarkOnHold() {
	a.remark("%s", cli.Named("queued runs are on hold, because they may have run since; cancel those that have, and let the others begin with: tandem queue release"))
}

func databaseCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "database",
		Short: "Move a history into PostgreSQL, hold its queue, or assign it",
		Long: `Work on the PostgreSQL database of "tandem registrar start --database". These commands
connect to it themselves, and need no registrar.`,
		Example: `  tandem database move /var/lib/tandem/registrar --database-file /etc/tandem/database
  tandem database hold --database-file /etc/tandem/database`,
	}
	cmd.AddCommand(moveCommand(), holdCommand(), assignCommand())
	return cmd
}

// required returns the database that the flags or variables name, or a usage error if there is none.
func (f *DatabaseFlags) required() (*postgres.Address, error) {
	address, err := f.Address()
	if err == nil && address == nil {
		err = cli.Errorf(cli.Usage, databaseHint, "missing --database")
	}
	return address, err
}

func moveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "move DIR",
		Short: "Move the history and the queue of a stopped registrar into a database",
		Long: `Move the history, the keys and the queue of a stopped registrar into a database.
DIR is its --state-dir. Stop all registrars, run this for each of them, and then
start them with --database. Queued runs then go on.

The database gets all or nothing, so the command can be repeated after a failure.
It needs room in DIR for a copy of history.db, and renames that file at the end.

In place of DIR, a file from "tandem backup" does as "tandem restore" does,
and its queued runs are on hold.`,
		Example: `  tandem database move /var/lib/tandem/registrar --database-file /etc/tandem/database`,
		Args:    cli.Args("DIR"),
	}
	database := AddDatabaseFlags(cmd)
	a := &asker{cmd: cmd, out: cli.AddOutput(cmd)}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		address, err := database.required()
		if err != nil {
			return err
		}
		switch info, err := os.Stat(args[0]); {
		case args[0] == standardStream || err == nil && !info.IsDir():
			return a.restoreFile(args[0], restoreTarget{database: address})
		case errors.Is(err, fs.ErrNotExist):
			return cli.Errorf(cli.NotFound, "name the --state-dir of a registrar", "%s does not exist", args[0])
		}
		result, err := move(cmd.Context(), args[0], address)
		if err != nil {
			return explainMove(args[0], err)
		}
		if result.Missing > 0 {
			a.warn("move the directories of %d more registrars before one starts; otherwise the queued runs are on hold, because this one may have missed that they began", result.Missing)
		}
		return a.out.Print(cmd.OutOrStdout(), result)
	}
	return cmd
}

// move moves the history in the state directory at path.
func move(ctx context.Context, path string, to *postgres.Address) (result moved, err error) {
	file := filepath.Join(path, store.FileName)
	if _, err := os.Stat(file); err != nil {
		return result, err
	}
	dir, err := statedir.Open(path)
	if err != nil {
		return result, err
	}
	lock, err := dir.File(daemon.StateFile).Lock()
	if err != nil {
		return result, err
	}
	defer lock.Close() //nolint:errcheck // Nothing is written to it.
	b, missing, err := postgres.Move(ctx, to, func(yield func(*store.Entry) error) (store.Backup, error) {
		return store.ReadDir(ctx, path, yield)
	})
	if err != nil {
		return result, err
	}
	// A registrar that started with this file would run its queue a second time.
	kept := unusedName(filepath.Join(path, movedName))
	return moved{cli.API, to.String(), b.Entries, kept, missing}, dir.Install(file, filepath.Base(kept), "")
}

// explainMove adds a hint to the error of moving the directory dir.
func explainMove(dir string, err error) error {
	_, notMoved := os.Stat(filepath.Join(dir, movedName))
	switch {
	case errors.Is(err, fs.ErrNotExist) && notMoved == nil:
		return cli.Errorf(cli.NotFound, "start the registrar with --database", "the history in %s was moved before, and is now %s", dir, movedName)
	case errors.Is(err, fs.ErrNotExist):
		return cli.Errorf(cli.NotFound, "name the --state-dir of a registrar", "%w", err)
	case errors.Is(err, statedir.ErrInUse), errors.Is(err, postgres.ErrInUse):
		return cli.Errorf(cli.Failed, "stop all registrars first", "%w", err)
	case errors.As(err, new(*store.BadBackupError)):
		return cli.Errorf(cli.Failed, "nothing was moved; move the directory of another registrar, or restore a backup", "%s cannot be moved: %w", filepath.Join(dir, store.FileName), err)
	}
	return usererr.HintOS(fmt.Errorf("move %s: %w", dir, err), "the command can be repeated")
}

// moved is the output of the command move.
type moved struct {
	API      string `json:"api"`
	Database string `json:"database"`
	Records  int    `json:"records"`
	File     string `json:"file"`              // The new name of history.db.
	Missing  int    `json:"missing,omitempty"` // How many more directories the queued runs need to go on.
}

// Table describes the move.
func (m moved) Table() cli.Table {
	return cli.Table{Header: []string{"DATABASE", "RECORDS", "OLD FILE"}, Rows: [][]string{{m.Database, strconv.Itoa(m.Records), m.File}}}
}

// Names returns the name of the database.
func (m moved) Names() iter.Seq[string] { return cli.One(m.Database) }

func holdCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "hold",
		Short: "Put the queued runs of a database on hold, after it has gone back in time",
		Long: `Put all queued runs of a database on hold. Run this before a registrar connects
to a database that was restored from a snapshot of its files, or to a former
primary. Such a database has runs as queued that have run since.

A registrar notices that by itself only if it has kept running, or has kept its
--state-dir. It always notices a failover, a point-in-time recovery and a copy
from pg_dump. "tandem queue release" lets the runs begin.`,
		Example: `  tandem database hold --database-file /etc/tandem/database`,
	}
	database := AddDatabaseFlags(cmd)
	a := &asker{cmd: cmd, out: cli.AddOutput(cmd)}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		address, err := database.required()
		if err != nil {
			return err
		}
		queued, err := postgres.Hold(cmd.Context(), address)
		if err != nil {
			return usererr.HintOS(err, "the command can be repeated; start no registrar before it has worked")
		}
		if err := a.out.Print(cmd.OutOrStdout(), held{cli.API, address.String(), queued}); err != nil {
			return err
		}
		a.remarkOnHold()
		return nil
	}
	return cmd
}

func assignCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "assign FINGERPRINT",
		Short: "Give a database to a new cluster",
		Long: `Give a database to a cluster with other keys, as after the loss of all servers.
A database knows its cluster, and refuses the registrars of others. Their log
and "tandem check" then show the FINGERPRINT for this command. With "copies" in its
place, the next server with a secret makes new keys, and sealed ones are deleted.

Stop the registrars of the earlier cluster first. Those of the new one need no
restart. Queued runs are on hold until "tandem queue release" lets them begin.`,
		Example: `  tandem database assign 9f86d081 --database-file /etc/tandem/database`,
		Args:    cli.Args("FINGERPRINT"),
	}
	database := AddDatabaseFlags(cmd)
	a := &asker{cmd: cmd, out: cli.AddOutput(cmd)}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		fingerprint := strings.ToLower(args[0])
		isWord := fingerprint == postgres.NoKeys || fingerprint == postgres.NewCopies
		if raw, err := hex.DecodeString(fingerprint); (err != nil || len(raw) != 4) && !isWord {
			return cli.Errorf(cli.Usage, "copy it from the log of the registrar that is refused", "a fingerprint has eight hex digits, or is %s or %s", postgres.NoKeys, postgres.NewCopies)
		}
		address, err := database.required()
		if err != nil {
			return err
		}
		queued, err := postgres.Assign(cmd.Context(), address, fingerprint)
		switch {
		case errors.Is(err, postgres.ErrInUse):
			return cli.Errorf(cli.Failed, "stop the registrars of its cluster first", "%w", err)
		case err != nil:
			return usererr.HintOS(err, "the command can be repeated")
		}
		a.remarkOnHold()
		return a.out.Print(cmd.OutOrStdout(), held{cli.API, address.String(), queued})
	}
	return cmd
}

// held is the output of the commands hold and assign.
type held struct {
	API      string `json:"api"`
	Database string `json:"database"`
	Held     int    `json:"held"`
}

// Table describes the hold.
func (h held) Table() cli.Table {
	return cli.Table{Header: []string{"DATABASE", "ON HOLD"}, Rows: [][]string{{h.Database, strconv.Itoa(h.Held)}}}
}

// Names returns the name of the database.
func (h held) Names() iter.Seq[string] { return cli.One(h.Database) }
