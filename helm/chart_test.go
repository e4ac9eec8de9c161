// Package helm_test checks the chart with the helm command: that it lints, what
// it renders, what it refuses, and that Kubernetes and our own commands take it.
package helm_test

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the golden files in testdata, and README.md")

// tool returns the path of a command: $TANDEM_NAME, or from PATH, or what `make
// tools` built.
func tool(t *testing.T, name string) string {
	t.Helper()
	if testing.Short() {
		t.Skipf("-short leaves out the tests that run %s", name)
	}
	variable := "TANDEM_" + strings.ToUpper(name)
	if path := os.Getenv(variable); path != "" {
		return path
	}
	if path, err := exec.LookPath(name); err == nil {
		return path
	}
	cache, err := os.UserCacheDir()
	if err == nil {
		cached := filepath.Join(cache, "tandem", "bin", name)
		if _, err = os.Stat(cached); err == nil {
			return cached
		}
	}
	t.Skipf("no %s in $%s, PATH or the cache (%v): run `make tools`", name, variable, err)
	return ""
}

// run runs a command in dir and returns what it printed.
func run(t *testing.T, cmd *exec.Cmd) (stdout, stderr string, err error) {
	t.Helper()
	var o, e bytes.Buffer
	cmd.Stdout, cmd.Stderr = &o, &e
	err = cmd.Run()
	return o.String(), e.String(), err
}

// helm runs the command without the user's own configuration.
func helm(t *testing.T, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), tool(t, "helm"), args...)
	home := t.TempDir()
	cmd.Env = []string{"HOME=" + home, "HELM_CACHE_HOME=" + home, "HELM_CONFIG_HOME=" + home, "HELM_DATA_HOME=" + home}
	cmd.Env = append(cmd.Env, "GOGC=400") // Saves a quarter of its processor time.
	return run(t, cmd)
}

// rendered holds what the chart made of each file of values; several tests look
// at it, and helm is slow.
var rendered sync.Map

// render returns what the chart makes of the values in testdata/NAME.values.yaml.
func render(t *testing.T, name string) string {
	t.Helper()
	tool(t, "helm") // Whoever has none skips here: once is no place to leave.
	once, _ := rendered.LoadOrStore(name, sync.OnceValues(func() (string, error) {
		stdout, stderr, err := helm(t, "template", "tandem", "tandem", "--namespace=prod", "--values="+valuesFile(name))
		if err != nil {
			err = fmt.Errorf("%w\n%s", err, stderr)
		}
		return stdout, err
	}))
	text, err := once.(func() (string, error))()
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func valuesFile(name string) string { return filepath.Join("testdata", name+".values.yaml") }

// cases returns the names of all files of values in testdata.
func cases(t *testing.T) (names []string) {
	t.Helper()
	files, err := filepath.Glob(valuesFile("*"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no values in testdata: %v", err)
	}
	for _, file := range files {
		names = append(names, strings.TrimSuffix(filepath.Base(file), ".values.yaml"))
	}
	return names
}

// eachCase calls test for every file of values in testdata.
func eachCase(t *testing.T, test func(t *testing.T, name string)) {
	t.Helper()
	for _, name := range cases(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, name)
		})
	}
}

// Who has no helm sees these tests skipped, not failed.
func TestChart_withoutHelm(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^TestChart_rendersAsBefore$")
	cmd.Env = []string{"PATH=", "HOME=" + t.TempDir()}
	if stdout, stderr, err := run(t, cmd); err != nil || !strings.Contains(stdout, "no helm in") {
		t.Errorf("%v\n%s%s", err, stdout, stderr)
	}
}

func TestChart_lints(t *testing.T) {
	t.Parallel()
	eachCase(t, func(t *testing.T, name string) {
		stdout, stderr, err := helm(t, "lint", "--strict", "--quiet", "tandem", "--values="+valuesFile(name))
		if err != nil {
			t.Errorf("%v\n%s%s", err, stdout, stderr)
		}
	})
}

// random matches what is another each time: the data of the Secret of keys.
var random = regexp.MustCompile(`(?m)^(  (?:admin-token|ca.crt|ca.key|metrics-token|node|node-tokens|registrar|tokens):) [A-Za-z0-9+/=]+$`)

func TestChart_rendersAsBefore(t *testing.T) {
	t.Parallel()
	eachCase(t, func(t *testing.T, name string) {
		compare(t, filepath.Join("testdata", name+".golden.yaml"), random.ReplaceAllString(render(t, name), "$1 FRESH"))
	})
}

// compare reports how got differs from the file, or writes it.
func compare(t *testing.T, file, got string) {
	t.Helper()
	if *rewrite {
		if err := os.WriteFile(file, []byte(got), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if diff := cmp.Diff(read(t, file), got); diff != "" {
		t.Errorf("differs from %s; read the diff, then run with -rewrite (-want +got):\n%s", file, diff)
	}
}

// Names of services begin with a letter and have no dots, those of releases may.
func TestChart_refusesReleasesThatCannotNameServices(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"1st", "v1.2", "7-tandem"} {
		_, stderr, err := helm(t, "template", name, "tandem")
		if err == nil || !strings.Contains(stderr, "set fullnameOverride") {
			t.Errorf("release %s: %v\n%s\nwant a refusal that says what to set", name, err, stderr)
		}
		stdout, stderr, err := helm(t, "template", name, "tandem", "--set", "fullnameOverride=ok")
		if err != nil || !strings.Contains(stdout, "app.kubernetes.io/instance: \""+name+"\"") {
			t.Errorf("release %s with fullnameOverride: %v\n%s", name, err, stderr)
		}
	}
}

// What is text stays text, whatever YAML would take it for.
func TestChart_quotes(t *testing.T) {
	t.Parallel()
	stdout, stderr, err := helm(t, "template", "t", "tandem", "--set", "node.actors={a: b,c #d,e:}",
		"--set-string", "nameOverride=123", "--set", "insecure=true,fullnameOverride=t,nats.url=nats://n:", "--set-string", "serviceAccount.name=1e3")
	if err != nil {
		t.Fatalf("%v\n%s", err, stderr)
	}
	for _, want := range []string{
		`- "--actor=a: b"`, `- "--actor=c #d"`, `- "--actor=e:"`, `value: "nats://n:"`, `- "--nats=nats://n:"`,
		`app.kubernetes.io/name: "123"`, `serviceAccountName: "1e3"`, `  name: "1e3"`,
	} {
		if !strings.Contains(stdout, want) {
			t.Errorf("rendered without %s:\n%s", want, stdout)
		}
	}
}

func TestChart_notesWarnAndSayWhatIsNext(t *testing.T) {
	t.Parallel()
	stdout, stderr, err := helm(t, "install", "tandem", "tandem", "--namespace=prod", "--dry-run=client", "--values="+valuesFile("groups"))
	if err != nil {
		t.Fatalf("%v\n%s", err, stderr)
	}
	_, notes, _ := strings.Cut(stdout, "NOTES:")
	for _, want := range []string{
		`tandem-client: "true"`,
		"kubectl -n prod rollout status statefulset/tandem-registrar\n", "kubectl -n prod rollout status deployment/tandem-node\n",
		"helm test tandem -n prod\n",
		"kubectl -n prod exec statefulset/tandem-registrar -- tandem status\n", "nats://tandem-registrar:4222",
		"get secret tandem-keys", "tandem watch --token-file tandem-token\n",
	} {
		if !strings.Contains(notes, want) {
			t.Errorf("notes lack %q:\n%s", want, notes)
		}
	}
	if strings.Contains(notes, "rollout status statefulset/tandem-node-media") {
		t.Error("kubectl refuses to wait for what is updated OnDelete")
	}
}

// Over TLS commands need to know whom to trust.
func TestChart_notesOfTLSGiveTheAuthority(t *testing.T) {
	t.Parallel()
	stdout, stderr, err := helm(t, "install", "tandem", "tandem", "--dry-run=client", "--values="+valuesFile("tls"))
	if err != nil {
		t.Fatalf("%v\n%s", err, stderr)
	}
	_, notes, _ := strings.Cut(stdout, "NOTES:")
	for _, want := range []string{
		"at https://localhost:8400,", "get secret tandem-tls", "tandem-ca/ca.crt\n",
		"REGISTRAR_ADDR=https://localhost:8400 tandem watch --keys tandem-ca --token-file tandem-token\n",
	} {
		if !strings.Contains(notes, want) {
			t.Errorf("notes lack %q:\n%s", want, notes)
		}
	}
}
