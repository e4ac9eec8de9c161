//go:build unix

package server_test

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/client"
	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/runs/notes"
	nodeserver "github.com/tandem-actors/tandem/internal/node/server"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
	"github.com/tandem-actors/tandem/server"
)

const (
	oldSecret = "5f1c09be7a3d48e2b6c0917fd4a85e23"
	newSecret = "c7e2a91d04b85f36e9d1704a2bc8f561"
)

// notesOf returns where the copies with that database note their runs, and removes it when the test ends.
func notesOf(t *testing.T, url string) string {
	t.Helper()
	root, err := nodeserver.ScratchRoot()
	noError(t, err)
	address, err := postgres.ParseAddress(url)
	noError(t, err)
	dir, err := notes.DefaultPath(filepath.Join(root, "notes"), address.Tables())
	noError(t, err)
	t.Cleanup(func() { noError(t, os.RemoveAll(dir)) })
	return dir
}

// wantRefusal checks that a start fails by itself, with an error that has text.
func wantRefusal(t *testing.T, cfg server.Config, text string) {
	t.Helper()
	ctx := testkit.Soon(t)
	s, err := server.Start(ctx, cfg)
	if err == nil {
		noError(t, s.Close())
	}
	if err == nil || ctx.Err() != nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want an error with %q", err, text)
	}
}

func TestStart_copiesTakeOverADirectoryAndChangeTheirSecret(t *testing.T) {
	t.Parallel()
	dir, url := t.TempDir(), pgtest.URL(t)
	notesOf(t, url)
	withDir := server.Config{Dir: dir, Database: url, Listen: anyPort, Node: cluster.Config{Owner: "shop"}}
	first := start(t, withDir)
	id := queueGreeting(t, first.Node().Named("greeter"))
	login, err := first.LoginToken(testkit.Soon(t), "shop")
	noError(t, errors.Join(err, first.Close()))
	wantRefusal(t, server.Config{Dir: t.TempDir(), Database: url, Listen: anyPort}, "belongs to another cluster")
	wantRefusal(t, server.Config{Secret: oldSecret, Database: url, Listen: anyPort}, "keep their keys in directories")

	moved := start(t, server.Config{Dir: dir, Secret: oldSecret, Database: url})
	if moved.URL() != first.URL() {
		t.Errorf("the server has moved from %s to %s", first.URL(), moved.URL())
	}
	join, err := moved.JoinToken(testkit.Soon(t))
	noError(t, err)
	wantRefusal(t, server.Config{Secret: newSecret, Database: url, Listen: anyPort}, "the secret does not open its keys")
	both := start(t, server.Config{Secret: newSecret + "," + oldSecret, Database: url, Listen: anyPort})
	noError(t, errors.Join(moved.Close(), both.Close()))
	wantRefusal(t, withDir, "share a secret")

	last := start(t, server.Config{Dir: dir, Secret: newSecret, Database: url, Listen: anyPort})
	wantRefusal(t, server.Config{Secret: oldSecret, Database: url, Listen: anyPort}, "the secret does not open its keys")
	c, err := client.New(client.Config{URL: last.URL(), Token: login})
	noError(t, err)
	defer c.Close()
	awaitGreeting(t, c.Named("greeter"), id)
	machine, err := cluster.Start(testkit.Soon(t), cluster.Config{Join: last.URL(), Token: join})
	noError(t, err)
	noError(t, machine.Close())
}

func TestStart_aCopySaysThatItWaitsForItsDatabase(t *testing.T) {
	t.Parallel()
	url := "postgres:///tandem?host=" + t.TempDir() // It has no socket.
	var log testkit.Log
	ctx, stop := context.WithCancel(t.Context())
	failure := make(chan error, 1)
	go func() {
		_, err := server.Start(ctx, server.Config{Secret: oldSecret, Database: url, Listen: anyPort, Node: cluster.Config{Logger: log.Logger()}})
		failure <- err
	}()
	testkit.Eventually(t, "it says so", func() bool { return strings.Contains(log.String(), "waiting for the database") })
	stop()
	if err := <-failure; !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "waited for its database") {
		t.Errorf("got %v", err)
	}
}

// secretsIn returns the lines of the files of keys in dir, in each form that a log or a dump could give them.
func secretsIn(t *testing.T, dir string) []string {
	t.Helper()
	all := []string{oldSecret, hex.EncodeToString([]byte(oldSecret))}
	for _, name := range []string{"node", "registrar", "ca.key", "tls.key"} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		noError(t, err)
		for line := range strings.FieldsSeq(string(text)) {
			if raw, err := base64.StdEncoding.DecodeString(line); err == nil && len(raw) >= 32 {
				all = append(all, line, hex.EncodeToString(raw), hex.EncodeToString([]byte(line)))
			}
		}
	}
	return all
}

func TestMain_aCopyLeavesAndRevealsNothing(t *testing.T) {
	t.Parallel()
	url, temp := pgtest.URL(t), t.TempDir()
	p := startMain(t, "server", "TANDEM_SECRET="+oldSecret, "TANDEM_DATABASE="+url, "TANDEM_LOG_LEVEL=debug", "TMPDIR="+temp)
	keys := p.await(`"keys are open".*"path":"([^"]+)"`)
	p.await("service ready")
	secrets := secretsIn(t, keys)
	wantNoFiles := func() {
		t.Helper()
		for _, dir := range []string{p.Dir, temp} { // The first is also its home.
			entries, err := os.ReadDir(dir)
			noError(t, err)
			for _, e := range entries {
				if filepath.Join(dir, e.Name()) != p.output {
					t.Errorf("it has written %s", filepath.Join(dir, e.Name()))
				}
			}
		}
	}
	if strings.HasPrefix(keys, "/dev/shm/") {
		wantNoFiles()
	}
	noError(t, p.Process.Signal(syscall.SIGTERM))
	p.exits(0)
	if _, err := os.Stat(filepath.Dir(keys)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%s is left: %v", keys, err)
	}

	schema := pgtest.Exec(t, url, `SELECT current_schema()`)
	dump, err := exec.CommandContext(testkit.Soon(t), pgtest.Program(t, "pg_dump"), "--schema", schema, url).CombinedOutput()
	if err != nil || !strings.Contains(string(dump), "tandem_shared") {
		t.Fatalf("pg_dump: %v: %s", err, dump)
	}
	for _, secret := range secrets {
		if strings.Contains(string(dump)+p.await("(?s).*"), secret) {
			t.Errorf("the dump or the log has %s", secret)
		}
	}
}
