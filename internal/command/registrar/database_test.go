package registrar

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
)

func TestLongDatabase(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	urls := []string{"DATABASE=" + pgtest.URL(t), "OTHER=" + pgtest.URL(t), "DOWN=postgres://tandem:s3cret@" + testkit.FreeAddr(t) + "/none"}
	testscript.Run(t, testscript.Params{
		Dir:                 "testdata/database",
		RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			env.Vars = append(env.Vars, urls...)
			return isolateState(env)
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"exits": exits,
			"ready": awaitReady,
			"until": repeatUntil,
			// sql URL QUERY prints the result.
			"sql": func(ts *testscript.TestScript, _ bool, args []string) {
				_, err := ts.Stdout().Write([]byte(pgtest.Exec(t, args[0], args[1]) + "\n"))
				ts.Check(err)
			},
			// enqueue DIR adds a queued run to the history in DIR, as the leader term of a single registrar does.
			"enqueue": func(ts *testscript.TestScript, _ bool, args []string) {
				s := store.Open(store.Config{Dir: ts.MkAbs(args[0])})
				r := journal.Run{ID: identity.New(), By: "alice", Actor: identity.ActorID{Name: "pool"}, State: journal.RunQueued, Stored: true}
				entries := []*store.Entry{{Record: &journal.RunRecord{Run: r}, Source: store.FromReport, Waiting: new(queue.Waiting)}}
				roster := store.Roster{Group: identity.New(), Generation: 1, Members: []store.Member{{ID: 1, IsVoter: true}}}
				state := store.LogState{Roster: roster, Member: 1, Term: 1, Commit: 1, Applied: 1, AppliedTerm: 1, Last: 1}
				ts.Check(s.SaveLog(t.Context(), store.Log{File: s.File(), LogState: state}, entries...))
				ts.Check(s.Close())
			},
			// hides PID TEXT fails if the list of processes shows TEXT.
			"hides": func(ts *testscript.TestScript, _ bool, args []string) {
				if runtime.GOOS != "linux" {
					ts.Logf("not tried: only Linux has /proc")
				} else if line := ts.ReadFile("/proc/" + args[0] + "/cmdline"); strings.Contains(line, args[1]) {
					ts.Fatalf("its command line is %q", line)
				}
			},
		},
	})
}

func TestDatabase_honorsEveryFormat(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "url")
	if err := os.WriteFile(file, []byte(pgtest.URL(t)), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, format := range cli.Formats() {
		dir := t.TempDir()
		s := store.Open(store.Config{Dir: dir})
		r := journal.Run{ID: identity.New(), By: "alice", State: journal.RunOK}
		if err := errors.Join(s.Write(t.Context(), []*store.Entry{{Record: &journal.RunRecord{Run: r}}}), s.Close()); err != nil {
			t.Fatal(err)
		}
		for _, args := range [][]string{{"move", dir}, {"hold"}, {"assign", "no-keys"}} {
			code, stdout, stderr := execute(t, false, slices.Concat([]string{"database"}, args, []string{"--database-file", file, "-o", format})...)
			if code != cli.OK || !strings.Contains(stdout, "postgres") {
				t.Fatalf("%s -o %s exits %d, prints %q and %q", args[0], format, code, stdout, stderr)
			}
			name, _, _ := strings.Cut(stdout, "\n")
			parse(t, format, stdout, "", name, false)
		}
	}
}

func TestDatabaseFlags_leaveNoPasswordForChildren(t *testing.T) {
	t.Setenv(databaseVar, "postgres://tandem:s3cret@db/tandem")
	t.Setenv("PGPASSWORD", "s3cret")
	address, err := AddDatabaseFlags(new(cobra.Command)).Address()
	if err != nil || address.String() != "db:5432/tandem" || strings.Contains(strings.Join(os.Environ(), " "), "s3cret") {
		t.Errorf("the database is %v, the error is %v, or a variable has the password", address, err)
	}
}
