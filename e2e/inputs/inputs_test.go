//go:build unix

// Package inputs tests that secrets, tokens and addresses mean the same however they were saved.
package inputs

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"

	"github.com/tandem-actors/tandem/client"
	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/command/tandem"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/job/runs/notes"
	nodeserver "github.com/tandem-actors/tandem/internal/node/server"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/server"
	"github.com/tandem-actors/tandem/service"
)

const (
	anyPort = "127.0.0.1:0"
	secret  = "5f1c09be7a3d48e2b6c0917fd4a85e23"
)

const greet = cluster.Func[string, string]("greet")

func TestMain(m *testing.M) {
	idle := func(context.Context, *cluster.Node) error { return nil }
	switch os.Getenv("TEST_MAIN") {
	case "tandem":
		tandem.Main()
	case "client":
		fmt.Println(must.Get(greet.Call(context.Background(), must.Get(client.New(client.Config{})).Named("greeter"), "Ann")))
	case "service":
		service.Main(cluster.FromEnv(), idle)
	case "server":
		server.Main(server.FromEnv(), idle)
	default:
		m.Run()
	}
}

// A form is one way in which the text of a file or a variable arrives.
type form func(text string) string

func fileForms() map[string]form {
	forms := make(map[string]form)
	for name, e := range map[string]encoding.Encoding{
		"UTF-8": unicode.UTF8, "UTF-8 with a mark": unicode.UTF8BOM,
		"UTF-16LE": unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), "UTF-16BE": unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	} {
		for end, text := range map[string]string{"LF": "\n", "CRLF": "\r\n", "CR": "\r"} {
			forms[name+", "+end] = func(s string) string {
				return must.Get(e.NewEncoder().String(strings.ReplaceAll(strings.TrimSpace(s)+"\n", "\n", text)))
			}
		}
	}
	return forms
}

// No variable can hold UTF-16.
var variableForms = map[string]form{
	"LF":                func(s string) string { return s + "\n" },
	"CR":                func(s string) string { return s + "\r" },
	"a mark, CRLF":      func(s string) string { return "\uFEFF" + s + "\r\n" },
	"double quotes, CR": func(s string) string { return `"` + s + "\"\r" },
	"single quotes":     func(s string) string { return "'" + s + "'" },
}

// A kind is a set of inputs with the programs that read them.
type kind struct {
	name     string
	env      map[string]string
	secrets  map[string]string // Each is given as the variable NAME, and in the file NAME_FILE.
	files    map[string]string // by their paths
	programs []program
}

type program struct {
	args []string // The first is for TEST_MAIN.
	// isIn reports from its output or its working directory that it has got into the cluster.
	isIn func(output, dir string) bool
}

func prints(text string, args ...string) program {
	return program{args, func(output, _ string) bool { return strings.Contains(output, text) }}
}

func joins(args ...string) program {
	return program{args, func(_, dir string) bool {
		_, err := enroll.OpenMember(filepath.Join(dir, "state"))
		return err == nil
	}}
}

func TestInputs_meanTheSameInEachForm(t *testing.T) {
	testkit.SkipIfShort(t)
	t.Parallel()
	dir := t.TempDir()
	s := must.Get(server.Start(testkit.Soon(t), server.Config{Dir: dir, Listen: anyPort}))
	t.Cleanup(func() { noError(t, s.Close()) })
	must.Get(s.Node().Spawn(context.Background(), "greeter", greet.Serve(func(_ context.Context, name string) (string, error) { return "hello " + name, nil })))
	tokens := filepath.Join(enroll.KeysIn(dir), keys.Tokens)
	noError(t, keys.Replace(tokens, append(must.Get(os.ReadFile(tokens)), "# Renée\ncall "+rand.Text()+"\n"...)))
	ownKeys := make(map[string]string)
	for _, name := range []string{"node", "tokens", "ca.crt"} {
		ownKeys["keys/"+name] = string(must.Get(os.ReadFile(filepath.Join(enroll.KeysIn(dir), name))))
	}
	clients := []program{prints("hello Ann", "tandem", "exec", "greeter/greet", "--json", `"Ann"`), prints("hello Ann", "client")}
	for _, k := range []kind{
		{
			name: "login token", programs: clients,
			env: map[string]string{"TANDEM_GATEWAY": s.URL()}, secrets: map[string]string{"TANDEM_TOKEN": must.Get(s.LoginToken(t.Context(), "ann"))},
		},
		{name: "keys", programs: clients, env: map[string]string{"TANDEM_GATEWAY": s.URL(), "TANDEM_KEYS": "keys"}, files: ownKeys},
		{
			name: "join token", programs: []program{joins("tandem", "join", s.URL()), joins("service")},
			env:     map[string]string{"TANDEM_CLUSTER": s.URL(), "TANDEM_STATE_DIR": "state"},
			secrets: map[string]string{"TANDEM_JOIN_TOKEN": must.Get(s.JoinToken(t.Context()))},
		},
	} {
		t.Run(k.name, k.test)
	}
	t.Run("secret and database", func(t *testing.T) {
		url := pgtest.URL(t)
		notesDir := must.Get(notes.DefaultPath(filepath.Join(must.Get(nodeserver.ScratchRoot()), "notes"), must.Get(postgres.ParseAddress(url)).Tables()))
		t.Cleanup(func() { noError(t, os.RemoveAll(notesDir)) })
		saved := fileForms()["UTF-16LE, CRLF"] // The fields of a Config take the bytes of a file, too.
		noError(t, must.Get(server.Start(testkit.Soon(t), server.Config{Secret: saved(secret), Database: saved(url), Listen: anyPort + "\r\n"})).Close())
		command := []string{"tandem", "server", "--advertise=127.0.0.1", "--direct=off", "--nats-cluster-port=0"}
		for _, flag := range []string{"--http", "--gateway", "--nats-listen", "--gossip", "--ring"} {
			command = append(command, flag, anyPort)
		}
		kind{
			programs: []program{prints("keys are open", command...), prints("keys are open", "server")},
			env:      map[string]string{"TANDEM_LISTEN": anyPort}, secrets: map[string]string{"TANDEM_SECRET": secret, "TANDEM_DATABASE": url},
		}.test(t)
	})
}

func (k kind) test(t *testing.T) {
	same := func(text string) string { return text }
	for name, saved := range fileForms() {
		env := variables(k.env, same)
		files := make(map[string]string)
		for path, text := range k.files {
			files[path] = saved(text)
		}
		for variable, text := range k.secrets {
			files[variable] = saved(text)
			env = append(env, variable+"_FILE="+variable)
		}
		k.try(t, "files in "+name, env, files)
	}
	for name, given := range variableForms {
		k.try(t, "variables with "+name, slices.Concat(variables(k.env, given), variables(k.secrets, given)), k.files)
	}
}

func variables(values map[string]string, given form) (env []string) {
	for name, value := range values {
		env = append(env, name+"="+given(value))
	}
	return env
}

// try runs each program of k until it is in the cluster.
func (k kind) try(t *testing.T, name string, env []string, files map[string]string) {
	for _, p := range k.programs {
		t.Run(p.args[0]+", "+name, func(t *testing.T) {
			dir := t.TempDir()
			noError(t, os.Mkdir(filepath.Join(dir, "keys"), fs.ModePerm))
			for path, text := range files {
				noError(t, os.WriteFile(filepath.Join(dir, path), []byte(text), 0o600))
			}
			var output testkit.Log
			cmd := exec.CommandContext(t.Context(), must.Get(os.Executable()), p.args[1:]...)
			cmd.Dir = dir
			cmd.Env = append([]string{"TEST_MAIN=" + p.args[0], "HOME=" + dir, "TANDEM_NAME=" + strings.ToLower(rand.Text())}, env...)
			if p.args[0] != "tandem" {
				cmd.Env = append(cmd.Env, "TANDEM_HTTP="+anyPort)
			}
			cmd.Stdout, cmd.Stderr = &output, &output
			cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
			cmd.WaitDelay = testkit.Timeout
			noError(t, cmd.Start())
			ended := make(chan struct{})
			go func() {
				_ = cmd.Wait() // Most are stopped while they start.
				close(ended)
			}()
			t.Cleanup(func() { <-ended })
			testkit.Retry(t, func() error {
				select {
				case <-ended:
					if !p.isIn(output.String(), dir) {
						t.Fatalf("it has ended with:\n%s", output.String())
					}
				default:
				}
				if !p.isIn(output.String(), dir) {
					return errors.New(output.String())
				}
				return nil
			})
		})
	}
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
