//go:build unix

package e2e_test

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// Each of these programs passes 1.5 MB through the pool where, and prints the line that the pool
// puts before it. It does so for the default cluster, and then for the one named work.
const (
	pythonFinder = `
import asyncio, os, tandem
data = os.urandom(1_500_000)
first = tandem.Client().exec("where", input=data)
async def ask():
    async with tandem.AsyncClient(use="work") as client:
        return await client.exec("where", input=data)
for done in first, asyncio.run(ask()):
    where, rest = done.stdout.split(b"\n", 1)
    assert rest == data
    print(where.decode())`

	nodeFinder = `
import { randomBytes } from "node:crypto";
import { Client } from "tandem-actors";
const input = randomBytes(1_500_000);
for (const client of [new Client(), new Client({ use: "work" })]) {
  const out = Buffer.from((await client.exec("where", [], { input })).stdout);
  if (!out.subarray(6).equals(input)) throw new Error("the output differs");
  console.log(out.toString("utf8", 0, 5));
}`
)

// The package is not installed here; clients/python has the tests that need that. TestTypeScript has this test for Node.js.
func TestPython_findsTheLocalAndTheSavedCluster(t *testing.T) {
	t.Parallel()
	var commands [][]string
	for _, python := range filepath.SplitList(cmp.Or(os.Getenv("TANDEM_TEST_PYTHON"), "python3")) {
		if err := exec.CommandContext(soon(t), python, "-c", "import ssl, sys; assert sys.version_info >= (3, 9)").Run(); err != nil {
			t.Skipf("needs Python 3.9 or later: %s: %v", python, err)
		}
		commands = append(commands, []string{python, "-B", "-c", pythonFinder})
	}
	testFinders(t, "../clients/python/src", commands...)
}

// testFinders runs each command in dir, for a user who has logged in to a server and runs a local cluster.
func testFinders(t *testing.T, dir string, commands ...[]string) {
	t.Helper()
	l := newLoneTandem(t, "")
	machine, user := l.withHome(), l.withHome()
	local := user.start("local", "--nodes=1", "--pool", "where=sh -c 'echo local; cat'")
	brought := t.TempDir() // No client trusts this certificate, so each must ask for that of the cluster.
	testkit.NewAuthority(t).Equip(brought, testkit.Year, "127.0.0.1")
	server := l.withHome().start(slices.Concat([]string{"server"}, freePorts, broughtIn(brought))...)
	join := strings.Fields(server.prints(1, `^  td (join \S+ --token \S+)$`)[1])
	node := machine.start(append(join, "--pool", "where=sh -c 'echo saved; cat'")...)
	login := strings.Fields(server.prints(1, `^  td (login \S+ --token \S+)$`)[1])
	user.expect(0, `the current cluster is work`, append(login, "--name", "work")...)
	node.prints(1, `"actor registered".*where`)
	local.prints(1, `find the cluster by themselves`)
	local.prints(1, `actor registered  where`)
	for _, command := range commands {
		if got, want := runIn(t, dir, user.env, command[0], command[1:]...), "local\nsaved\n"; got != want {
			t.Errorf("%s prints %q, want %q", command[0], got, want)
		}
		// The first client now has only the bare address and the token.
		bare := append([]string{"TANDEM_GATEWAY=https://" + login[1], "TANDEM_TOKEN=" + login[3]}, user.env...)
		if got, want := runIn(t, dir, bare, command[0], command[1:]...), "saved\nsaved\n"; got != want {
			t.Errorf("without a login, %s prints %q, want %q", command[0], got, want)
		}
	}
}

// broughtIn returns the flags that give a server the certificate in dir.
func broughtIn(dir string) []string {
	return []string{"--tls-cert", filepath.Join(dir, "tls.crt"), "--tls-key", filepath.Join(dir, "tls.key")}
}
