package registrar

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"unsafe"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// The variables that name a database.
const (
	databaseVar     = "TANDEM_DATABASE"
	databaseFileVar = "TANDEM_DATABASE_FILE"
)

const (
	databaseHint = "give the URL of a PostgreSQL database with --database, in a file with --database-file, or in $" + databaseVar
)

// DatabaseFlags are the flags that name a database.
type DatabaseFlags struct {
	cmd  *cobra.Command
	url  secret
	file string
}

// AddDatabaseFlags adds --database and --database-file.
func AddDatabaseFlags(cmd *cobra.Command) *DatabaseFlags {
	f := &DatabaseFlags{cmd: cmd}
	cmd.Flags().Var(&f.url, "database", "PostgreSQL database for the history and the queue of all registrars, like postgres://tandem@db/tandem; also $"+databaseVar)
	cmd.Flags().StringVar(&f.file, "database-file", "", "`FILE` that has the URL for --database; also $"+databaseFileVar)
	return f
}

func (f *DatabaseFlags) areGiven() bool {
	return f.cmd.Flags().Changed("database") || f.cmd.Flags().Changed("database-file")
}

// Address returns the database that the flags or else the variables name, or nil. It removes the variables that may
// have its password, so that no child process inherits them.
func (f *DatabaseFlags) Address() (*postgres.Address, error) {
	url := string(f.url)
	file := f.file
	from := "--database"
	if !f.areGiven() {
		url = usertext.Env(databaseVar)
		file = usertext.Env(databaseFileVar)
		from = "$" + databaseVar
	}
	err := errors.Join(os.Unsetenv(databaseVar), os.Unsetenv(databaseFileVar))
	switch {
	case err != nil:
		return nil, err
	case url != "" && file != "":
		return nil, cli.Errorf(cli.Usage, "give only one of them", "there is both a URL of a database and a file with one")
	case strings.Contains(file, "://") || strings.Contains(file, "password="):
		hideArgument("--database-file", file)
		return nil, cli.Errorf(cli.Usage, databaseHint, "the name of the file with the database is itself an address")
	case file != "":
		if url, err = usertext.ReadFile(file); err != nil {
			return nil, usererr.HintOS(fmt.Errorf("the file with the database, %s, %w", file, err), databaseHint)
		}
		from = file
	case url == "" && !f.areGiven():
		return nil, nil
	}
	address, err := postgres.ParseAddress(url)
	if err != nil {
		return nil, cli.Errorf(cli.Usage, databaseHint, "%s: %w", from, err)
	}
	if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() { // A pipe can be read only once.
		address.Reread = func() (string, error) { return usertext.ReadFile(file) }
	}
	return address, os.Unsetenv("PGPASSWORD")
}

// A secret is the value of --database. Setting it cannot fail, because the error of a flag quotes its value.
type secret string

// Set takes the text, and removes it from the list of processes.
func (s *secret) Set(text string) error {
	*s = secret(strings.Clone(text))
	hideArgument("--database", string(*s))
	return nil
}

func (*secret) String() string { return "" }

// Type names the value in the help.
func (*secret) Type() string { return "URL" }

// hideArgument overwrites the value of a flag among the arguments of this process. On Unix, the strings of os.Args are
// the very memory that the list of processes shows.
func hideArgument(flag, value string) {
	value = strings.Clone(value)
	for i, arg := range os.Args {
		followsFlag := i > 0 && os.Args[i-1] == flag
		if arg == flag+"="+value || followsFlag && arg == value {
			text := unsafe.Slice(unsafe.StringData(arg), len(arg)) //nolint:gosec // Nothing reads the argument again.
			copy(text[len(arg)-len(value):], strings.Repeat("*", len(value)))
			return
		}
	}
}
